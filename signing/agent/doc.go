// Package agent lets programs that speak PKCS #11 sign with keys of the cluster, unchanged: openssl, nginx, jarsigner,
// osslsigncode. They load Debian's p11-kit-client.so, which sends each call over a unix socket to an [Agent], which checks
// the requester, and has the server sign. No module of ours is loaded into a foreign process, so that forked workers of a web
// server work too.
//
// The kernel says which user is at the other end (SO_PEERCRED), and [Access] which keys that user has. A key signs digests of
// unknown origin: only keys that were generated for that are exposed here, and the server enforces this. Private keys never
// enter this process.
//
// With a [Family], programs also keep AES keys, HMAC keys and data objects. The server computes with those, so the agent holds no
// secret key either: only the state of operations, and the seeds of session keys, which are useless without its token.
//
// A call waits up to 30 seconds for the server, and so outlasts a restart or a failover. If it then fails to create an object, the
// object may exist anyway. The agent needs the server to start. p11-kit has one connection for each process, so the calls of a
// program's threads are answered in turn. Each part of a CBC message is one recorded use, so programs should pass large buffers; a GCM
// message or an HMAC is one use. Random bytes come from this machine's kernel, and are not recorded.
//
// Java 17 passes the parameters of GCM in an older layout, which p11-kit rejects before the agent sees the call. This was observed with
// OpenJDK 17.0.15, while 21.0.10 and 25.0.2 work, each with p11-kit 0.25.3 and 0.26.4. p11-kit 0.24 forwards neither AES nor HMAC with
// SHA-224. SunPKCS11 has no RSA-OAEP.
package agent
