package resp

import "math"

// redisVersion is the Redis version that the listener emulates. Clients use it to select commands.
const redisVersion = "7.0.15"

// auth implements AUTH. The password is an access token, and the user name is ignored.
func (s *session) auth(a *args) {
	if len(a.rest) > 2 {
		a.failf("wrong number of arguments")
	} else if s.logIn(a.rest[len(a.rest)-1]) {
		s.queueReply((*writer).ok)
	}
}

// logIn authenticates with password, and reports whether that succeeded. If not, it queues an error
// reply.
func (s *session) logIn(password []byte) bool {
	s.flush() // earlier commands must run with the previous token
	s.token = []string{string(password)}
	s.ctx = nil
	s.authErr = nil
	if s.authenticate() != nil {
		s.fail(s.authErr)
	}
	return s.authErr == nil
}

func (s *session) hello(a *args) {
	var protocol int64
	if a.more() {
		if protocol = a.intIn(math.MinInt64, math.MaxInt64); a.err == nil && protocol != 2 && protocol != 3 {
			s.fail(codedError("NOPROTO Drossel speaks versions 2 and 3 of the protocol"))
			return
		}
	}
	for a.more() {
		switch option, _ := a.keyword(), a.next(); option {
		case "SETNAME":
		case "AUTH":
			if password := a.next(); a.err == nil && !s.logIn(password) {
				return
			}
		default:
			a.unknownKeyword(option, "AUTH and SETNAME")
		}
	}
	switch {
	case a.err != nil:
	case s.authenticate() != nil:
		s.fail(s.authErrorReply())
	default:
		s.queueReply(func(w *writer) { writeHello(w, protocol) })
	}
}

// writeHello switches to the given protocol version, unless it is 0, and writes the reply to HELLO.
func writeHello(w *writer, protocol int64) {
	if protocol == 0 && w.resp3 {
		protocol = 3
	}
	w.resp3 = protocol == 3
	w.pairs(7).text("server").text("drossel").text("version").text(redisVersion)
	w.text("proto").int(max(protocol, 2)).text("id").int(0)
	w.text("mode").text("standalone").text("role").text("master").text("modules").array(0)
}

func (s *session) quit(*args) {
	s.queueReply((*writer).ok)
	s.ended = true
}

func (s *session) client(a *args) {
	switch word := a.keyword(); {
	case word != "SETNAME" && word != "SETINFO":
		a.unknownKeyword(word, "SETNAME and SETINFO")
		return
	case word == "SETINFO" && len(a.rest) == 2:
		s.recordClientInfo(a.keyword(), a.next())
	}
	s.queueReply((*writer).ok)
}

func (s *session) selectDB(a *args) {
	if db := a.intIn(0, math.MaxUint8); a.err == nil {
		s.db = uint8(db)
		s.queueReply((*writer).ok)
	}
}

func (s *session) ping(a *args) {
	if !a.more() {
		s.queueReply(func(w *writer) { w.status("PONG") })
		return
	}
	text := string(a.next())
	s.queueReply(func(w *writer) { w.text(text) })
}

// infoText has the INFO fields that clients check before they become ready. It satisfies both
// standalone and cluster clients.
const infoText = "# Server\r\nredis_version:" + redisVersion +
	"\r\nserver_name:drossel\r\nredis_mode:standalone\r\n\r\n" +
	"# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n\r\n# Cluster\r\ncluster_enabled:1\r\n"

func (s *session) info(*args) { s.queueReply(func(w *writer) { w.text(infoText) }) }
