// Package pause has the command that pauses a key. The key's owner stores the pause, as package pauses
// describes, and then the other nodes are notified. It does not lift pauses: package reset does.
package pause
