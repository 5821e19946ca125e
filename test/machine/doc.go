// Package machine describes the test environment: which programs are installed, whether namespaces
// are permitted, how thorough the run should be, and its seed.
//
// A test with a missing prerequisite is skipped, with a message that says what to install. With
// DROSSEL_TEST_NEEDS=all it fails instead, because test/run --full must not skip anything. The
// package does not install anything: test/run does, from the list in programs.txt.
package machine
