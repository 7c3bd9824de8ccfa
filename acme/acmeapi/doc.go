// Package acmeapi declares the REST operations with which administrators inspect and manage ACME's orders, accounts and keys.
package acmeapi
