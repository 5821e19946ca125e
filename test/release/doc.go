// Package release provides the source of released versions, so that tests can compare their
// exported API with this tree, and run their daemons in a cluster with the current one.
//
// Only tests import it. It does not define what must stay compatible: the tests in test/arch and
// test/e2e do.
package release
