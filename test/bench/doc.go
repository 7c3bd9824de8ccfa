// Package bench measures the assembled programs, alone and beside their peers: make bench.
package bench
