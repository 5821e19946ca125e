// Package cli holds what the commands of drossel share with each other and with the server: exit
// codes, the layout of help texts, flag types and completion, and readers for the files that flags
// name.
//
// It does not define commands or flags.
package cli
