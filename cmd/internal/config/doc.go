// Package config reads and checks the configuration file, and converts its sections into the typed values that other
// packages take. No package below it reads that file.
//
// Unknown keys are errors, reported with file, line and column. Secrets are never written in the file: it names where to
// read them ([Secret]), and [Effective] lists the settings without them. A command that root runs continues as the owner of
// the CA's files ([Config.BecomeServiceUser]).
package config
