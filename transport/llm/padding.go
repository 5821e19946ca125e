package llm

// A padding tells whether a response has more than the white space and the comments of server-sent events
// with which providers keep a connection alive. The zero value describes an empty response.
type padding struct{ inComment, hasEnded bool }

func (p *padding) feed(chunk []byte) {
	for i := 0; i < len(chunk) && !p.hasEnded; i++ {
		switch chunk[i] {
		case '\r', '\n':
			p.inComment = false
		case ':':
			p.inComment = true
		case ' ', '\t':
		default:
			p.hasEnded = !p.inComment
		}
	}
}
