// Package upgrade founds, stores and replicates the cluster version, and keeps out the nodes that do not
// support it. Other packages read the version with [cluster.Cluster.Finalized].
//
// A node without data starts undecided, and behaves as with [cluster.Oldest]. It decides when it
//
//   - reaches a node that has decided: it adopts that node's version;
//   - is a member, and all nodes that it knows reply that they are undecided: the cluster is new, and
//     starts at the latest version that all of them support.
//
// From then on the version only rises: when it is finalized, or a peer has a higher one. A node
// exchanges versions with each peer when it connects to it, and again after each rise. The higher one
// wins on both sides, so a cluster whose nodes agree sends nothing.
//
// There is one exception. For five minutes, a founded version yields to the lower version of a node that
// was running before the founder: that cluster was not new.
//
// A node never joins a cluster below Oldest. It runs data of such a version at Oldest, and stores that
// once it is a member. With such data, [Manager.Preflight] looks for the cluster before anything is written.
//
// With the version, nodes exchange whether the cluster was founded empty. A node that has decided
// without this marker clears it for all, because its data may be older.
//
// The package does not convert data: each feature reads its old and new formats itself.
package upgrade
