// Package safefile writes files that must survive a crash or a power cut. It knows no file format. The files that
// commands write for their users have more rules, which are in package userfile.
//
// A file is written in one of four ways:
//
//   - It is replaced ([Write], [Stream]). The content goes to a temporary file in the same folder, which is synced and then renamed.
//   - It is overwritten in place ([WriteInPlace], [Overwrite]). That is atomic within one sector, and works on a full disk.
//   - One process appends lines to it ([Log]). A torn last line stays in the file, and readers skip it.
//   - Several processes append lines to it ([AppendShared], [ReadShared]). A torn last line is removed.
//
// The package also has the file locks. It must import nothing else of this project, because the independent verifier stores its
// state with it.
package safefile
