package keyfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// ServerFiles are the names of files in PEM.
type ServerFiles struct {
	// Cert has the certificate, followed by those of the authorities between it and the root.
	Cert string
	// Key has its private key. Default: Cert has that as well.
	Key string
	// ClientCA has the authorities by which clients may show a certificate. It is verified if they do. Default: they are not asked.
	ClientCA string
}

// names returns those of all that there are.
func (f ServerFiles) names() []string {
	names := []string{f.Cert, f.Key}
	if f.ClientCA != "" {
		names = append(names, f.ClientCA)
	}
	return names
}

// Server has the certificate of a server. Make it with Open. It looks at the files when a client connects. Safe for concurrent use.
type Server struct {
	files ServerFiles
	log   *slog.Logger
	now   func() time.Time
	using atomic.Pointer[serverContent]

	mu     sync.Mutex // guards:
	looked time.Time
	follow Follower
}

// serverContent is what belongs together.
type serverContent struct {
	cert     tls.Certificate
	clientCA *x509.CertPool
}

// Open reads the files. The error says what is wrong with them. A nil log drops what is wrong later.
func Open(files ServerFiles, log *slog.Logger) (*Server, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if files.Key == "" {
		files.Key = files.Cert
	}
	s := &Server{files: files, log: log, now: time.Now}
	texts, err := Read(files.names()...)
	if err == nil {
		err = s.use(texts)
	}
	if err != nil {
		return nil, err
	}
	s.follow = Follower{
		Names: Lasting(files.names()...), Logger: log, Use: s.use, More: func() []any { return []any{"expires", s.Expires()} },
	}
	s.follow.Began(texts)
	s.looked = s.now()
	return s, nil
}

// Expires is when the certificate in use ceases to be valid.
func (s *Server) Expires() time.Time { return s.using.Load().cert.Leaf.NotAfter }

// TLS returns the configuration of a listener, which prefers the protocols in their order.
func (s *Server) TLS(protocols ...string) *tls.Config {
	var mu sync.Mutex
	var of *serverContent
	var config *tls.Config
	return &tls.Config{
		NextProtos: protocols,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			s.look()
			mu.Lock()
			defer mu.Unlock()
			if now := s.using.Load(); now != of { // one configuration for all connections, so that sessions can be resumed
				of, config = now, &tls.Config{NextProtos: protocols, Certificates: []tls.Certificate{now.cert}}
				if now.clientCA != nil {
					config.ClientCAs, config.ClientAuth = now.clientCA, tls.VerifyClientCertIfGiven
				}
			}
			return config, nil
		},
	}
}

// lookEvery is how often the files are looked at, at most.
const lookEvery = time.Second

// look takes over what the files have, if that has changed and belongs together.
func (s *Server) look() {
	if !s.mu.TryLock() { // somebody else looks
		return
	}
	defer s.mu.Unlock()
	if now := s.now(); now.Sub(s.looked) >= lookEvery {
		s.looked = now
		s.follow.Look()
	}
}

// use is Follower.Use.
func (s *Server) use(texts [][]byte) error {
	cert, err := tls.X509KeyPair(PEM(texts[0]), PEM(texts[1]))
	if err != nil {
		return fmt.Errorf("%s and %s are no certificate with its private key, in PEM: %w", s.files.Cert, s.files.Key, err)
	}
	c := &serverContent{cert: cert}
	if len(texts) > 2 {
		c.clientCA = x509.NewCertPool()
		if !c.clientCA.AppendCertsFromPEM(PEM(texts[2])) {
			return fmt.Errorf("%s has no certificate in PEM", s.files.ClientCA)
		}
	}
	s.using.Store(c)
	if end := cert.Leaf.NotAfter; !s.now().Before(end) {
		s.log.Error("the certificate has expired: clients refuse it; replace the file, and it is read again", "file", s.files.Cert, "expired", end)
	}
	return nil
}
