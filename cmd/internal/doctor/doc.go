// Package doctor says what is wrong with a cluster, or with a machine on which a node is to run, and what to do about it. README.md lists the checks.
//
// Facts and judgement are apart. The files probe*.go and node.Node.Examine find facts. OfCluster and OfMachine make a Report of them, and touch
// neither network, disk nor clock.
//
// What it does not do: mend anything.
package doctor
