// Package signclient is the client of file signing: the commands sign, verify and policy explain, which the programs chancery
// and chancery-sign share. Each supplies its own connection ([Server]).
//
// sign.go has the steps for one file: hash it, get the signature from the server, and write the signed file, which replaces the original
// only after its signature verifies. batch.go does that for many files, inside.go for the content of a package, and approval.go waits for
// the approvers. A file leaves the machine only in upload.go: with --upload, or as an approved package.
package signclient
