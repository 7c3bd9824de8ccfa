// Package cli assembles the commands of chancery. Each command group has a package below this one, and package local has the commands that
// work without a server.
//
// The others use the types of package api and nothing of package server. A command builds on one of three helpers:
// client.Remote sends requests, client.View prints a response as a table or as JSON, and approve.Request proposes an act to
// the officers. Each command declares its permissions and completions through package command.
//
// A command group has the commands create, list and show, or says with cmdline.Lacks what to use instead. Where a resource has an ID, its
// commands also take a name, through client.Listing. A list is a cmdline.Table. States and requesters are printed through
// cmdline.States and cmdline.Requester. A terminal and a pipe get the same wording, except that a pipe gets the stored states.
//
// Text from the server passes through plaintext.Visible before it reaches the terminal.
package cli
