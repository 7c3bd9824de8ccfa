// Package authenticode signs what Windows and UEFI firmware run: programs and drivers (PE), installer
// packages (MSI), cabinets (CAB) and PowerShell scripts.
//
// All four have the same signature: a CMS SignedData over a SpcIndirectDataContent, which names the kind of file and its
// digest [Authenticode_PE]. They differ in what the digest covers and where the signature appears; each kind has a file for
// that. Statements may have the fields "description" and "url", which Windows shows before it asks a user for elevation.
//
// Signing a file replaces its existing signature.
package authenticode
