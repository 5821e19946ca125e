package resp

import "math"

// redisVersion is the version of Redis whose replies the door gives. Clients choose commands by it.
const redisVersion = "7.0.15"

// auth takes a token as the password. The name of the user does not count.
func (s *session) auth(a *args) {
	if len(a.rest) > 2 {
		a.failf("wrong number of arguments")
	} else if s.logIn(a.rest[len(a.rest)-1]) {
		s.say((*writer).ok)
	}
}

// logIn replies with an error if the password is refused.
func (s *session) logIn(password []byte) bool {
	s.flush() // earlier commands go by the earlier token
	s.token, s.ctx, s.refusal = []string{string(password)}, nil, nil
	if s.authenticate() != nil {
		s.fail(s.refusal)
	}
	return s.refusal == nil
}

func (s *session) hello(a *args) {
	var protocol int64
	if a.more() {
		if protocol = a.intIn(math.MinInt64, math.MaxInt64); a.err == nil && protocol != 2 && protocol != 3 {
			s.fail(coded("NOPROTO Drossel speaks versions 2 and 3 of the protocol"))
			return
		}
	}
	for a.more() {
		switch option, _ := a.word(), a.next(); option {
		case "SETNAME":
		case "AUTH":
			if password := a.next(); a.err == nil && !s.logIn(password) {
				return
			}
		default:
			a.unknownWord(option, "AUTH and SETNAME")
		}
	}
	switch {
	case a.err != nil:
	case s.authenticate() != nil:
		s.fail(s.refusalText())
	default:
		s.say(func(w *writer) { writeHello(w, protocol) })
	}
}

// writeHello changes to a version of the protocol, unless that is 0.
func writeHello(w *writer, protocol int64) {
	if protocol == 0 && w.resp3 {
		protocol = 3
	}
	w.resp3 = protocol == 3
	w.pairs(7).text("server").text("drossel").text("version").text(redisVersion).text("proto").int(max(protocol, 2)).text("id").int(0)
	w.text("mode").text("standalone").text("role").text("master").text("modules").array(0)
}

func (s *session) quit(*args) {
	s.say((*writer).ok)
	s.ended = true
}

func (s *session) client(a *args) {
	switch word := a.word(); {
	case word != "SETNAME" && word != "SETINFO":
		a.unknownWord(word, "SETNAME and SETINFO")
		return
	case word == "SETINFO" && len(a.rest) == 2:
		s.noteLibrary(a.word(), a.next())
	}
	s.say((*writer).ok)
}

func (s *session) selectDB(a *args) {
	if db := a.intIn(0, math.MaxUint8); a.err == nil {
		s.db = uint8(db)
		s.say((*writer).ok)
	}
}

func (s *session) ping(a *args) {
	if !a.more() {
		s.say(func(w *writer) { w.status("PONG") })
		return
	}
	text := string(a.next())
	s.say(func(w *writer) { w.text(text) })
}

// infoText has what clients look for before they are ready. The door serves those of one server and of a cluster alike.
const infoText = "# Server\r\nredis_version:" + redisVersion + "\r\nserver_name:drossel\r\nredis_mode:standalone\r\n\r\n" +
	"# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n\r\n# Cluster\r\ncluster_enabled:1\r\n"

func (s *session) info(*args) { s.say(func(w *writer) { w.text(infoText) }) }
