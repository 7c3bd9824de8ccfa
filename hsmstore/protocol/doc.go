// Package protocol is what the server and its HSM child processes say to each other: frames, messages, exit codes and the errors
// that they stand for. Both sides import it, so it imports no PKCS#11 library.
//
// # Conversations
//
// A child inherits one end of an unnamed socket pair, and a pipe from which it reads its [Setup] and its PINs. Package spawn starts
// it, either in the server or in the signer's service, which then gives the server the other end (service.go). Everything on the
// socket is a [Frame].
//
// A child that fails sends a last frame with the reason, and exits with a code that tells the server whether a restart
// can help ([Fault], [ExitError]).
//
//	signing worker      many requests at once, answered in any order            frame.go, signer.go
//	ceremony process    one JSON command at a time, beginning with CmdOpen      ceremony.go, wrapping.go, backup.go,
//	                                                                            import.go, export.go, shares.go
//	diagnosis process   one request; it announces each call before making it    diagnosis.go
//
// # What a child does not take on trust
//
// A message is the server's claim, and the server gets most of its claims from the database. So the rules are in this package and
// those below it, where each side applies them for itself:
//
//	keyuse          what a key of each purpose may sign; a signing request carries the whole message
//	keyalg          the one hash and padding with which each algorithm signs
//	account         whether the current officers signed the acts of a [Approval], and whether it is a replay
//	pintries        whether a PIN may be tried again without the risk of locking the token
//	module.go       whether another user could have replaced the vendor's library
//	key.go          whether a key's attributes on the token protect it
//	export.go       which keys may leave the HSMs, and wrapped to what
//
// # What is durable
//
// Frames are not stored, and a crash of either side loses the frames in transit. The server therefore cannot tell whether an unanswered
// request was carried out. Packages account and pintries each keep a file beside the worker's journal, and flush a record before the step
// that it guards; their comments say what a crash leaves.
//
// Server, signer and child are always of the same [Build], so messages may change between releases. What is also stored or served may not:
// the order and names of [Ways], key labels, and the JSON of [ShareSet], [BackupKEK], [Adopted], [TokenObject], [Step] and
// [Facts].
//
// Begin with frame.go, process.go and key.go.
package protocol
