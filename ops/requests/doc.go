// Package requests is everything that officers can decide in every CA, and how it is carried out once they have. It adds what the
// features declare: their requests, their kinds of policy and the purposes of their keys.
//
// Each action is a [request.Request] in [Declared], which needs no server, and a [request.Handler] in the group of what it works on
// ([Keys], [Members], [Issuers] and so on). [Table] hands the groups to the board. To add an action, declare it and give it a line in its
// group's Actions.
//
// Each declaration has a brief, in the files brief_*.go: the sentence and the consequences that the person who decides reads first.
// [Briefer] adds the figures that only a server knows.
//
// Creating an issuer takes a key and then a certificate. If the process ends between the two, the next request says that the
// key exists and continues from there.
//
// A restore and a recovery are decided while no server runs. Their votes are collected in a [WarrantFile].
package requests
