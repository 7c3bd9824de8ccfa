// Package requests is everything that officers can decide, and how it is carried out once they have.
//
// An action has three parts. [Derive] turns its parameters into acts, the exact sentences that officers sign. It needs no
// server, so the command line runs it too and an officer never has to trust what the server says a proposal means. A check
// method refuses what is bound to fail before any officer is asked. An execute method does the work, under the [admin.Grant]
// that the votes produced. Actions are grouped by what they work on ([Keys], [Members], [Issuers] and so on), and [Table]
// hands them to the board. To add one, add a case to Derive and a line to its group's Actions.
//
// Creating an issuer takes a key and then a certificate. If the process ends between the two, the next request says that the
// key exists and continues from there.
//
// A restore and a recovery are decided while no server runs. Their votes are collected in a [WarrantFile].
package requests
