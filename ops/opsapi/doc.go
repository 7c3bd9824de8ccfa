// Package opsapi declares the REST operations that span features.
package opsapi
