package weblog

import "container/heap"

// Limits of the window. At 1,000 requests per second, a request that is logged a minute late is
// still sorted correctly. windowBytes bounds memory use if lines are long.
const (
	windowEntries = 1 << 16
	windowBytes   = 64 << 20
)

// A window sorts nearly sorted requests. The reader fills it and then takes the earliest request.
type window struct {
	requests requestHeap
	puts     uint64
	size     int
}

type requestHeap []heapItem

// A heapItem is a request with its sort key. Arrival order breaks ties, which makes the sort
// stable.
type heapItem struct {
	at    int64 // nanoseconds since 1970
	order uint64
	request
}

func (w *window) full() bool  { return len(w.requests) >= windowEntries || w.size >= windowBytes }
func (w *window) empty() bool { return len(w.requests) == 0 }

func (w *window) put(r request) {
	w.puts++
	w.size += r.size
	heap.Push(&w.requests, heapItem{r.At.UnixNano(), w.puts, r})
}

func (w *window) take() *Entry {
	first := heap.Pop(&w.requests).(heapItem)
	w.size -= first.size
	return first.Entry
}

func (w requestHeap) Len() int { return len(w) }
func (w requestHeap) Less(i, j int) bool {
	return w[i].at < w[j].at || w[i].at == w[j].at && w[i].order < w[j].order
}
func (w requestHeap) Swap(i, j int) { w[i], w[j] = w[j], w[i] }
func (w *requestHeap) Push(p any)   { *w = append(*w, p.(heapItem)) }
func (w *requestHeap) Pop() any {
	last := (*w)[len(*w)-1]
	(*w)[len(*w)-1] = heapItem{} // release the entry
	*w = (*w)[:len(*w)-1]
	return last
}
