package main

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	imageUser = 65532 // the non-root user of distroless images
	imageData = "var/lib/drossel"
)

// image writes a multi-platform container image of the Linux programs, as an OCI archive for
// Docker, Podman and registries. It contains only the program, licences, root CA certificates and a
// data directory.
func (r *release) image(programs []program, licences file) error {
	var index v1.ImageIndex = mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	hasImage := false
	for _, p := range programs {
		if p.os != "linux" {
			continue
		}
		image, err := r.imageOf(p, licences)
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: p.os, Architecture: p.arch}},
		})
		hasImage = true
	}
	if !hasImage {
		return nil
	}
	dir := filepath.Join(r.work, "image")
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	names := map[string]string{
		"org.opencontainers.image.ref.name": r.version,
		"io.containerd.image.name":          "docker.io/library/drossel:" + r.version,
	}
	if err := path.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return err
	}
	if err := r.writeDockerManifest(dir, index); err != nil {
		return err
	}
	files, err := filesIn(dir)
	if err != nil {
		return err
	}
	return r.write(r.name("image.tar"), func(w io.Writer) error { return writeTar(w, files, r.time) })
}

// writeDockerManifest adds manifest.json, which Docker's classic image store needs to load the
// archive. That store has no multi-platform images, so each architecture gets its own tag.
func (r *release) writeDockerManifest(dir string, index v1.ImageIndex) error {
	list, err := index.IndexManifest()
	if err != nil {
		return err
	}
	all := tarball.Manifest{}
	for _, m := range list.Manifests {
		image, err := index.Image(m.Digest)
		if err != nil {
			return err
		}
		manifest, err := image.Manifest()
		if err != nil {
			return err
		}
		tag := "drossel:" + r.version + "-" + m.Platform.Architecture
		d := tarball.Descriptor{Config: blob(manifest.Config), RepoTags: []string{tag}}
		for _, layer := range manifest.Layers {
			d.Layers = append(d.Layers, blob(layer))
		}
		all = append(all, d)
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "manifest.json"), text, 0o644)
}

func blob(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }

// imageOf returns the image for one architecture.
func (r *release) imageOf(p program, licences file) (v1.Image, error) {
	users, err := r.writeImageFile("passwd", fmt.Sprintf("drossel:x:%d:%d::/%s:/sbin/nologin\n", imageUser, imageUser, imageData))
	if err != nil {
		return nil, err
	}
	caBundle, err := r.writeImageFile("ca-certificates.crt", rootCAs())
	if err != nil {
		return nil, err
	}
	packed, err := r.workPath("image-" + p.arch + ".tar")
	if err != nil {
		return nil, err
	}
	f, err := os.Create(packed)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := writeTar(f, []file{
		{name: "drossel", path: p.path, executable: true},
		{name: "licenses"}, {name: "licenses/LICENSE", path: filepath.Join(r.source, "LICENSE")},
		{name: "licenses/" + licences.name, path: licences.path},
		{name: "etc"}, {name: "etc/passwd", path: users},
		{name: "etc/ssl"}, {name: "etc/ssl/certs"}, {name: "etc/ssl/certs/ca-certificates.crt", path: caBundle},
		{name: "var"}, {name: "var/lib"}, {name: imageData, uid: imageUser},
	}, r.time); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromFile(packed, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	history := v1.History{Created: v1.Time{Time: r.time}, CreatedBy: "drossel " + r.version}
	if image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: history}); err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS = p.os
	config.Architecture = p.arch
	config.Created = v1.Time{Time: r.time}
	config.Config = v1.Config{
		Entrypoint: []string{"/drossel"}, Cmd: []string{"serve"},
		User: fmt.Sprintf("%d:%d", imageUser, imageUser), WorkingDir: "/" + imageData,
		Labels: map[string]string{
			"org.opencontainers.image.title":    "drossel",
			"org.opencontainers.image.version":  r.version,
			"org.opencontainers.image.licenses": "Apache-2.0",
			"org.opencontainers.image.source":   "https://" + module,
		},
	}
	return mutate.ConfigFile(image, config)
}

// writeImageFile writes a generated file to the work directory, and returns its path.
func (r *release) writeImageFile(name, text string) (string, error) {
	path, err := r.workPath("texts", "image", name)
	if err != nil {
		return "", err
	}
	return path, os.WriteFile(path, []byte(text), 0o644)
}

// rootCAs returns a PEM bundle of the public root CAs. It omits roots with constraints, such as
// those trusted only for old certificates, because PEM cannot express them.
func rootCAs() string {
	var all strings.Builder
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}))
		}
	}
	return all.String()
}

// filesIn returns all files below a directory, sorted by name.
func filesIn(dir string) (files []file, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, file{name: name, path: filepath.Join(dir, filepath.FromSlash(name))})
		}
		return err
	})
	return files, err
}
