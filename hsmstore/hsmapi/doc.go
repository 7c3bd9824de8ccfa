// Package hsmapi declares the REST operations on HSMs, keys and backups.
package hsmapi
