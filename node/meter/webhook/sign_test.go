package webhook

import (
	"encoding/base64"
	"strings"
	"testing"
)

// TestPublishedVector uses the test vector of the Standard Webhooks libraries.
func TestPublishedVector(t *testing.T) {
	s, err := newSigner("\ufeffwhsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\r\n")
	if err != nil {
		t.Fatal(err)
	}
	got := s.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`))
	if want := "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestInvalidSecrets(t *testing.T) {
	of := func(bytes int) string { return secretPrefix + base64.StdEncoding.EncodeToString(make([]byte, bytes)) }
	for secrets, want := range map[string]string{
		" \n": "no secret", "hunter2!": "secret 1 is not base64", of(23): "secret 1 has 23 bytes",
		of(24) + "\n" + of(65): "secret 2 has 65 bytes", strings.Repeat(of(32)+" ", 9): "more than 8",
	} {
		if _, err := newSigner(secrets); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secrets) {
			t.Errorf("%q: got %v, want %q without the secret", secrets, err, want)
		}
	}
}
