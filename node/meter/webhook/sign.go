package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

const (
	secretPrefix = "whsec_"
	// The specification bounds the length of a decoded secret.
	minSecretBytes, maxSecretBytes = 24, 64
	maxSecrets                     = 8

	wantSecret = `want whsec_ and 24 to 64 random bytes in base64, such as "whsec_$(openssl rand -base64 32)"`
)

// signer holds the decoded secrets.
type signer [][]byte

// newSigner decodes Config.Secrets. Its errors do not quote them.
func newSigner(secrets string) (s signer, err error) {
	for text := range strings.FieldsSeq(strings.TrimPrefix(secrets, "\ufeff")) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, secretPrefix))
		switch {
		case len(s) == maxSecrets:
			return nil, fmt.Errorf("there are more than %d secrets: remove those that are no longer used", maxSecrets)
		case err != nil:
			return nil, fmt.Errorf("secret %d is not base64: %s", len(s)+1, wantSecret)
		case len(key) < minSecretBytes || len(key) > maxSecretBytes:
			return nil, fmt.Errorf("secret %d has %d bytes: %s", len(s)+1, len(key), wantSecret)
		}
		s = append(s, key)
	}
	if len(s) == 0 {
		return nil, errors.New("there is no secret: " + wantSecret)
	}
	return s, nil
}

// sign returns the header webhook-signature, which has one signature for each secret.
func (s signer) sign(id, timestamp string, body []byte) string {
	signatures := make([]string, len(s))
	for i, key := range s {
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}
