// Package protect learns how many calls a backend takes at once, and stops calling a backend that fails nearly all of them.
//
// A Controller sees every call of one backend begin and end. It compares windows of calls with what is usual for that backend, lowers its limit
// if they are much slower or fail more often, and raises it otherwise. DESIGN.md has the rules and their results.
//
// It does not read a clock, start goroutines or lock. The caller passes the time, keeps the requests that wait, and sets a timer by Controller.Due.
package protect
