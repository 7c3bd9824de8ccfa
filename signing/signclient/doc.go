// Package signclient is the client of file signing: the commands sign, verify and policy explain, which the programs chancery
// and chancery-sign share. Each supplies its own connection ([Server]).
//
// A file never leaves the machine. [Sign] proceeds in numbered steps: fetch the key, hash the file, get the signature from
// the server, and write the signed file, which replaces the original only after its signature verifies.
package signclient
