// Package redismove says what would become of the users of a Redis if they asked Drossel's Redis door.
//
// It compares the scripts and commands that servers report with those that package resp serves. It does not ask any server itself.
package redismove
