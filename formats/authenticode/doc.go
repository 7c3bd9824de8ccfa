// Package authenticode signs what Windows and UEFI firmware run: programs and drivers (PE), installer packages (MSI, MSIX),
// cabinets (CAB), and scripts of PowerShell and of the Windows Script Host.
//
// All have the same signature: a CMS SignedData over a SpcIndirectDataContent, which names the kind of file and its
// digest [Authenticode_PE]. They differ in what the digest covers and where the signature appears; each kind has a file for
// that. Statements may have the fields "description" and "url", which Windows shows before it asks a user for elevation.
//
// Signatures of others stay, and the new signature is nested in the first. Images for UEFI get a further entry instead, because firmware
// reads no nested signatures, and MSIX has room for only one signature. An earlier signature by the same key is replaced.
//
// After a rotation, a signature by an earlier version of the key counts as another signer's. A trusted signature does not cover the
// signatures of others: anyone can add one, under any name and with any data in it.
package authenticode
