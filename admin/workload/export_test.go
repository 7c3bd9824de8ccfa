package workload

// IssuerName is the issuer in the name of a build.
var IssuerName = issuerName
