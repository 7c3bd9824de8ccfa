// Package registry has the one constant that cert-manager takes from the API server's library. The real package brings etcd, gRPC
// and CEL, a fifth of all that would be compiled.
package registry

// OptimisticLockErrorMsg is in the API server's answer to an update of an outdated object.
const OptimisticLockErrorMsg = "the object has been modified"
