// Package previous lists what a process does only so that a fleet can roll from release 0.15.0 and back. All of it can
// go in the release after 0.16.0, when version.Compatible no longer admits 0.15.0. Reserve the numbers of the fields
// then.
//
// These are sent only because 0.15.0 reads them, each from the package of its subject:
//
//   - PollRequest.renews, from the edge's package longpoll. Without it, 0.15.0 does not renew the session's token.
//   - Choice.seq, from choice.Store. Without it, 0.15.0 ignores the stored choice.
//   - Hello.edge_changes. Without it, 0.15.0 sends the whole list of its edges after each change.
//   - CallHandlersResponse.reads_histories. Without it, 0.15.0 reads each position with a unary call.
//   - Finding.specific_check, for the rows of package checks with newSinceLastRelease. These notes travel under another
//     name, or the doctor of 0.15.0 would exit with 1.
//
// These are read only because of 0.15.0:
//
//   - The numbers of rejected joins, from which skein rollout estimates a missing Activity.rejected_joiners. See
//     lacksJoiners in its package rebalance.
//   - A file that is in token_keys as well as in token_secrets, see sources of package token. 0.15.0 finds its secrets
//     only in the former, so a fleet sets both while it rolls.
//   - The note DoubtfulSecret of package checks, which only such a process reports.
package previous
