// Package adminapi declares the REST operations on requests for approval, users, service accounts and policies.
package adminapi
