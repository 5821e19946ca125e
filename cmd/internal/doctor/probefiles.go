package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/drossel-dev/drossel/node/keyfiles"
)

func (p *Probe) directory(ctx context.Context, d Directory) Directory {
	select {
	case r := <-p.writing.DoChan(d.Flag, func() (any, error) { return p.tryDirectory(d), nil }):
		return r.Val.(Directory)
	case <-ctx.Done():
		return Directory{Flag: d.Flag, Path: d.Path, Error: "the disk does not answer in time"}
	}
}

// tryDirectory makes no directory, for it would belong to the user who runs the doctor. It tries the nearest one that exists.
func (p *Probe) tryDirectory(d Directory) Directory {
	dir := filepath.Clean(d.Path)
	for p.BeforeStart && dir != filepath.Dir(dir) {
		if _, err := os.Lstat(dir); !errors.Is(err, os.ErrNotExist) {
			break
		}
		dir = filepath.Dir(dir)
	}
	d.Free, d.Size = room(dir)
	if err := tryWriting(dir); err != nil {
		d.Error = lastCause(err.Error())
	}
	return d
}

func tryWriting(dir string) error {
	f, err := os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return cmp.Or(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}

// certificates reads the files as a node does. A running node follows them, so they are what it uses unless they are wrong.
func (p *Probe) certificates() (all []Certificate) {
	if d := p.Doors; d.Cert != "" && !hasPipe(d.Cert, d.Key, d.ClientCA) {
		_, err := keyfiles.Open(d, nil)
		all = dated(Certificate{Flag: "--tls-cert", Path: d.Cert}, Certificate{Flag: "--tls-client-ca", Path: d.ClientCA}, err)
	}
	if t := p.Peers; t.Cert != "" && t.CA != "" && !hasPipe(t.Cert, t.Key, t.CA) {
		texts, err := keyfiles.Read(t.Cert, cmp.Or(t.Key, t.Cert), t.CA)
		if err == nil {
			_, err = keyfiles.ParseCertificate(texts)
		}
		all = append(all, dated(Certificate{Flag: "--peer-cert", Path: t.Cert}, Certificate{Flag: "--peer-ca", Path: t.CA}, err)...)
	}
	return all
}

// hasPipe says whether one of the files can be read only once.
func hasPipe(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && !info.Mode().IsRegular() && !info.IsDir()
	})
}

// dated fills in the dates. A chain ends with the first of its certificates that does, and a file of authorities with the last.
func dated(chain, authorities Certificate, err error) (all []Certificate) {
	if err != nil {
		chain.Error = err.Error()
		return []Certificate{chain}
	}
	if in := certificatesIn(chain.Path); len(in) > 0 {
		chain.From, chain.Until = in[0].NotBefore, in[0].NotAfter
		all = append(all, chain)
	}
	if in := certificatesIn(authorities.Path); len(in) > 0 {
		authorities.From, authorities.Until = in[len(in)-1].NotBefore, in[len(in)-1].NotAfter
		all = append(all, authorities)
	}
	return all
}

// certificatesIn returns those that can be read of a file, sorted by their end.
func certificatesIn(name string) (all []*x509.Certificate) {
	texts, err := keyfiles.Read(name)
	if err != nil {
		return nil
	}
	for block, rest := pem.Decode(keyfiles.PEM(texts[0])); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return all
}
