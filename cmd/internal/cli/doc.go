// Package cli holds the commands of chancery that are clients of a server, in files named after their noun.
//
// They use the types of package api and nothing of package server. A command builds on one of three helpers: remote sends
// requests, view prints a response as a table or as JSON, and request proposes an act to the officers. Each command declares
// its permissions and completions through package command.
//
// The server is not trusted with what officers sign: a proposal is recomputed from its bytes before it is shown, and text
// from the server is escaped before it reaches the terminal.
package cli
