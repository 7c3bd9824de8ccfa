// Package compound reads and writes compound files [MS-CFB]: the small file system inside a Windows Installer package.
//
// Input is untrusted. Each sector may belong to one stream only, so that neither loops nor a directory of a million names for
// the same bytes cost more than one pass over the file. Output is laid out from scratch, stream after stream: nothing of the
// old file survives that its directory does not name.
package compound
