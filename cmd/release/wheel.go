package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"
)

// wheel packs the Python client. A wheel of pure Python is a zip file of the sources and their
// metadata, so this needs no Python, and its output does not depend on a build backend.
func (r *release) wheel() error {
	dir := filepath.Join(r.source, "transport", "clients", "python")
	version := pythonVersion(r.version)
	metadata, err := wheelMetadata(filepath.Join(dir, "pyproject.toml"), version)
	if err != nil {
		return err
	}
	files, err := filesIn(filepath.Join(dir, "src"))
	if err != nil {
		return err
	}
	info := "drossel-" + version + ".dist-info/"
	files = append(files, file{name: info + "licenses/LICENSE", path: filepath.Join(r.source, "LICENSE")})
	add := func(name, text string) error {
		path, err := r.workPath("wheel", name)
		if err != nil {
			return err
		}
		files = append(files, file{name: info + name, path: path})
		return os.WriteFile(path, []byte(text), 0o644)
	}
	if err := add("METADATA", metadata); err != nil {
		return err
	}
	const tag = "py3-none-any"
	err = add("WHEEL", "Wheel-Version: 1.0\nGenerator: drossel-release\nRoot-Is-Purelib: true\nTag: "+tag+"\n")
	if err != nil {
		return err
	}
	record, err := wheelRecord(files)
	if err != nil {
		return err
	}
	if err := add("RECORD", record+info+"RECORD,,\n"); err != nil {
		return err
	}
	return r.write("drossel-"+version+"-"+tag+".whl", func(w io.Writer) error { return writeZip(w, files, r.time) })
}

// wheelMetadata returns the core metadata for the table "project" of a pyproject.toml.
func wheelMetadata(pyproject, version string) (string, error) {
	var in struct {
		Project struct {
			Name, Version, Description, License string
			RequiresPython                      string `toml:"requires-python"`
			Dependencies                        []string
		}
	}
	decoded, err := toml.DecodeFile(pyproject, &in)
	if err != nil {
		return "", err
	}
	for _, key := range decoded.Undecoded() {
		if key[0] == "project" {
			return "", fmt.Errorf("%s: the wheel would lack %s: add it to wheelMetadata", pyproject, key)
		}
	}
	p := in.Project
	text := fmt.Sprintf("Metadata-Version: 2.4\nName: %s\nVersion: %s\nSummary: %s\nLicense-Expression: %s\n"+
		"License-File: LICENSE\nRequires-Python: %s\n", p.Name, version, p.Description, p.License, p.RequiresPython)
	for _, dependency := range p.Dependencies {
		text += "Requires-Dist: " + dependency + "\n"
	}
	return text, nil
}

// wheelRecord lists files with their hashes and sizes.
func wheelRecord(files []file) (string, error) {
	var record strings.Builder
	for _, f := range files {
		content, err := os.ReadFile(f.path)
		if err != nil {
			return "", err
		}
		sum := sha256.Sum256(content)
		fmt.Fprintf(&record, "%s,sha256=%s,%d\n", f.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(content))
	}
	return record.String(), nil
}

var pythonPrerelease = regexp.MustCompile(`^(?:(a)lpha|(b)eta|(rc))\.?(0|[1-9][0-9]*)$`)

// pythonVersion converts a semantic version to one of PEP 440. A prerelease that Python has no name
// for becomes a development release, with the name as its local version.
func pythonVersion(version string) string {
	core, prerelease, ok := strings.Cut(version, "-")
	if !ok {
		return core
	}
	if pythonPrerelease.MatchString(prerelease) {
		return core + pythonPrerelease.ReplaceAllString(prerelease, "$1$2$3$4")
	}
	words := strings.FieldsFunc(strings.ToLower(prerelease), func(c rune) bool { return c == '.' || c == '-' })
	return strings.TrimSuffix(core+".dev0+"+strings.Join(words, "."), "+")
}
