// Package signer tests installations with two users, where the service chancery-hsm has the PINs. The tests need root.
//
// honest_test.go shows that an honest server can do all its work there, and never causes a refusal. The files intruder*_test.go
// play a server that an intruder owns: they talk to the signer's socket themselves, as the server's user.
package signer
