package peer

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"time"
)

// An authority is a certificate authority (CA) that is derived from a secret. All nodes that know
// the secret derive the same CA, and use it to sign their own certificates.
type authority struct {
	certificate *x509.Certificate
	key         ed25519.PrivateKey
}

// Derived certificates never expire. Anyone who could forge one knows the secret and could issue
// another at once, so expiry would only break clusters whose nodes run for years or have wrong
// clocks.
var (
	validFrom  = time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC)
	validTo    = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) // means "no expiry" in RFC 5280
	verifyTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)      // used for verification instead of the clock
)

// derivedCAName is the subject of every derived CA.
var derivedCAName = pkix.Name{CommonName: "drossel secret"}

// derivedSubject is derivedCAName in DER, the form in which TLS lists acceptable CAs.
var derivedSubject = func() string {
	der, err := asn1.Marshal(derivedCAName.ToRDNSequence())
	if err != nil {
		panic(err) // the input is constant
	}
	return string(der)
}()

func newAuthority(seed []byte) (*authority, error) {
	if len(seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("CA seed has %d bytes, want %d", len(seed), ed25519.SeedSize)
	}
	key := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: derivedCAName, NotBefore: validFrom, NotAfter: validTo,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("derive the peer CA: %w", err)
	}
	certificate, err := x509.ParseCertificate(der)
	return &authority{certificate, key}, err
}

// issue returns a certificate with a new key, which never leaves this process.
func (a *authority) issue() (*tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the peer key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(2),
		Subject:      pkix.Name{CommonName: "drossel node"},
		NotBefore:    validFrom,
		NotAfter:     validTo,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign the peer certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}, err
}
