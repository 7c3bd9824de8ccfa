// Package command is what all commands of chancery share: declaring permissions and shell completions, --dry-run, the
// progress line and the log.
//
// Every command ends its constructor with [Needs] or [NeedsNone]. TestEveryCommandNamesItsPermission runs each one and
// compares that declaration with the routes that it calls.
package command
