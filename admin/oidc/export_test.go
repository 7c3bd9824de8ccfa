package oidc

// IssuerName is the issuer in the name of a workload.
var IssuerName = issuerName
