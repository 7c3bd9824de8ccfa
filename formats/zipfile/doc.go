// Package zipfile reads and writes the ZIP archives that formats sign, with Zip64 (APPNOTE 6.3.10).
//
// An archive is read only if all readers find the same files in it: no byte may lie outside its entries, and what precedes an
// entry must agree with the directory at the end. Package archive/zip tolerates both, and cannot copy an entry with its header
// byte for byte, which signatures over the archive's bytes need.
//
// Data that hide inside an entry, behind its compressed content, are found only when it is unpacked. A JAR's signature covers the
// content alone, so all its entries are unpacked. The signatures of the other formats cover those bytes too.
package zipfile
