// Package faults searches for faults that nobody has thought of. It has only tests; docs/developing/testing.md says how to run them.
//
// Clients of every feature (package clients) use a real CA, while faults are drawn from a seed and combined. All that the clients
// are told must fit the promises (package model). Package planted has faults with which the search itself is tested.
//
// Begin with search_test.go, then read faults_test.go, restore_test.go and verdict_test.go.
package faults
