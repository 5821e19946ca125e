// Package redismove predicts whether the clients of a Redis server would work with Drossel's Redis
// listener.
//
// It compares the scripts and commands that the servers report with those that package resp
// supports. It does not query the servers itself.
package redismove
