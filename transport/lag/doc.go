// Package lag is an implementation detail of Drossel: it measures how long a goroutine waits for the CPU
// when a message has arrived for it.
//
// Timers do not show that wait. A goroutine that a timer wakes runs next, whereas one that the network wakes
// joins the global run queue. So in a busy process, a timeout overtakes an answer that has already arrived.
// A [Probe] times runtime.Gosched, which joins that same queue.
//
// It does not decide what follows from a lag: nodes, clients and listeners do.
package lag
