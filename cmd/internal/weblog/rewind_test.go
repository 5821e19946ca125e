package weblog

import (
	"fmt"
	"strings"
	"testing"
)

func TestRewindArranged(t *testing.T) {
	const line = "192.0.2.1 - - [24/Dec/2026:%d:00:00 +0000] \"GET / HTTP/1.1\" 200 1\n"
	joined := strings.Repeat(fmt.Sprintf(line, 12), 20) + strings.Repeat(fmt.Sprintf(line, 11), 20)
	log, err := Open([]string{"-"}, strings.NewReader(joined), Options{})
	if err == nil {
		log, err = log.Arranged()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for reading := range 3 {
		for i := range 40 {
			if e, err := log.Next(); err != nil || e.At.Hour() != 11+i/20 {
				t.Fatalf("reading %d, request %d: %+v, %v", reading, i, e, err)
			}
		}
		if err := log.Rewind(); err != nil {
			t.Fatal(err)
		}
	}
}
