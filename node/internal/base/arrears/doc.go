// Package arrears has the rules for usage that fallbacks have admitted, and that no owner has charged yet.
//
// Such usage waits in a backlog in the memory of the admitting node, until the key's owner or Redis
// can charge it. Checks have one backlog, which counts keys. Reservations and costs with "after:
// true" have another, which counts requests. A backlog degrades in steps as it grows:
//
//   - From [MaxRates], limits that are not durable count only against the node's share, because a
//     flood of new keys must not lock out other clients. They do so earlier if the owner's table is
//     full.
//   - From [MaxAdmitted], fallbacks deny requests of durable limits, whose usage is never dropped. If
//     that many requests wait for full tables, the node denies all requests of durable limits with
//     "after: true".
//   - Once it [IsFull], settlements, extensions and such costs fail as unavailable, and their callers
//     retry.
//
// A settlement whose owner stays unreachable waits until its ID expires, and the reserved cost then
// counts. If an answer is lost while the memory for reservations is full, that settlement or cost may
// count twice against its limit, but is billed once.
//
// A graceful stop delivers the backlog, and owners exceed their memory bound for it. A crash loses
// it. So does a stop while the owner or Redis is unreachable, which logs a warning and saves only
// settlements: up to 32,768, except those that a lease has covered in part. Bills are on disk, and
// are not affected.
//
// The package does not store usage: packages debts, reservations and strictstore own the backlogs.
package arrears
