// Package requests defines everything that officers can decide in every CA, and how it is carried out once they have decided. It adds what
// the features declare: their requests, their kinds of policy and the purposes of their keys.
//
// Each kind of request has one file, such as key_destroy.go, with its acts, its description, the assessment that needs the state of the
// server, and its handler. To add a kind, write such a file, list it in kinds.go, and translate its phrases in
// web/console/messages/phrases/ja.json. The command line, the console and notifications need no code for it.
//
// [Declared] needs no server. [Services] gives the handlers to the approvals service, and [Describer] assesses requests for the console and
// the API.
//
// Creating an issuer takes a key and then a certificate. If the process ends between the two, the next request says that the
// key exists and continues from there.
//
// A restore and a recovery are decided while no server runs. Their votes are collected in a [SignedApprovalFile].
package requests
