// Package diagnosis is the child process of package doctor. It announces each call into the module before making it, so that the
// parent knows where a module crashed or hung. It tries the PIN at most once, and signs with throwaway keys only. examine.go has
// the steps of chancery doctor, and qualify.go the further tests of chancery hsm qualify.
package diagnosis
