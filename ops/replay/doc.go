// Package replay decides what survives the loss of the database (P12), and puts it back.
//
// One [Table] gives the recovery policy of every audit log operation and every row change, in a recovery and in a restore; a test fails for
// an operation or row change that it lacks. This package lists what every CA has, and each feature declares the rest, with replayers of its
// own. A feature that is off is treated like any other. [Table.DecisionRows] chooses what the audit log copies into the decision journal.
//
// A recovery appends the lost entries again, with their ID and time, before the entry that carries the officers' signed approval. Both
// verifiers therefore evaluate them like any others, and the root that the officers sign covers them.
//
// What a recovery appends is journaled like any other entry, and replaces the lost lines. So each row that a replayer writes must
// lead the next recovery to the same change; a test asks that of every row.
//
// The journal is a file, and proves nothing. So no row is taken from it as it is, here or by a feature:
//
//   - What narrows access is always repeated, and what ends a key or a member only under a grant for that.
//   - What widens access needs a request with the signatures of the officers of its time, which are verified again, and must be
//     an act of that request. Rows are rebuilt from the entry and the signed parameters. A grant cannot name the public half of
//     a generated key, so that and the key's label are compared with the HSMs.
//   - What an administrator widens alone, such as a new service account, is not repeated but reported.
//   - A tenant key is repeated, since the officers approved its family and its data depends on it.
//   - The end of a withdrawal, such as enabling a key, is repeated only if the withdrawal was lost too. The result is never wider
//     than the database was, and anyone who could forge that line could as well delete the withdrawal.
//
// # Several nodes
//
// A node may have recorded more than the signed request covers. Its own run then repeats those changes under the same rules, and moves its
// later checkpoints to a file beside its anchor. An auditor who kept one of those checkpoints sees a violation. A second request, made on
// that node, is needed only for a change of users that the first request lacks.
//
// An HSM that was unreachable learns of the recovery when it returns. If it has signed a later checkpoint than the request knows of, it
// stops all signing until the last command is repeated or a new request is approved.
package replay
