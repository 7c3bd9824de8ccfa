// Package cli assembles the commands of chancery. Each noun has a package below this one, and package local has the commands
// that work without a server.
//
// The others use the types of package api and nothing of package server. A command builds on one of three helpers:
// client.Remote sends requests, client.View prints a response as a table or as JSON, and approve.Request proposes an act to
// the officers. Each command declares its permissions and completions through package command.
//
// Text from the server passes through plaintext.Visible before it reaches the terminal.
package cli
