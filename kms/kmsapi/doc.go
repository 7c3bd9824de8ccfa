// Package kmsapi declares the REST operations on encryption keys and tenant keys.
package kmsapi
