// Package bench measures the assembled programs, alone and beside their peers: make bench.
//
// # What the benchmarks have shown
//
// Nearly half of linting is zlint's own parser, and the rest is spread over a hundred rules. Each signature wakes the worker and the
// server; blocking reads on their socket were slower. On SoftHSM an RSA signature holds a core and cannot be overtaken, so priorities
// help less than on a network HSM.
//
// A certificate through the API keeps 3.3 kB in SQLite, which is written twice and in whole pages. The indexes with random keys were
// over half of the pages in a sample of the write-ahead log: serial, hsm_nonce, certificate by serial and by key, and inventory_chain.
// Because of them, new SQLite files have pages of 1 KiB.
//
// Ratios of 99th percentiles do not carry over between machines, because SQLite's checkpoint and the sweeper do not shrink with a
// faster processor. The sweeper's period is ten seconds, so with two servers and turns of 5 s it always falls into the same server's
// turn. The inventory's batch makes its commit about four times as long, and smaller batches did not shorten the tail.
//
// The database secret costs 0.95 to 1.10 times the CPU of a server without it (BenchmarkProtection). With a million certificates on
// SQLite, a tenth of them revoked, opening the database takes 1.9 s and 73 MB more memory, adopting its rows 78 s, and checking the
// large tables 21 s (BenchmarkProtectedStart, test build, two cores of a 2 GHz Xeon).
//
// The manual's figures for the archive come from TestArchiveLevelsOff, and those for an idle CA from TestIdleCAWritesLittle.
package bench
