package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"time"

	"github.com/CycloneDX/cyclonedx-go"
)

const (
	module             = "github.com/drossel-dev/drossel"
	thirdPartyLicences = "LICENSES-OF-OTHERS.txt"
)

var licenceFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([.-].*)?$`)

// licences concatenates the licences of the modules in the programs into one file, because these
// licences must be distributed with the binaries.
func (r *release) licences(ctx context.Context, modules []*debug.Module) (file, error) {
	f := file{name: thirdPartyLicences}
	list, err := outputWith(ctx, buildEnv, r.source, "go", "list", "-m", "-f", "{{.Path}}\t{{.Dir}}", "all")
	if err != nil {
		return f, err
	}
	dirs := map[string]string{}
	for line := range strings.Lines(list) {
		path, dir, _ := strings.Cut(strings.TrimSpace(line), "\t")
		dirs[path] = dir
	}
	if dirs["std"], err = output(ctx, r.source, "go", "env", "GOROOT"); err != nil {
		return f, err
	}
	var text strings.Builder
	for _, m := range modules {
		own, err := licencesIn(dirs[m.Path])
		if err != nil {
			return f, fmt.Errorf("the licence of %s: %w", m.Path, err)
		}
		fmt.Fprintf(&text, "%s %s\n\n%s\n%s\n\n", m.Path, m.Version, own, strings.Repeat("=", 80))
	}
	if f.path, err = r.workPath("texts", f.name); err != nil {
		return f, err
	}
	return f, os.WriteFile(f.path, []byte(text.String()), 0o644)
}

func licencesIn(dir string) (string, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var all strings.Builder
	for _, f := range files {
		if f.IsDir() || !licenceFile.MatchString(f.Name()) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return "", err
		}
		all.WriteString(strings.TrimSpace(string(text)) + "\n\n")
	}
	if all.Len() == 0 {
		return "", fmt.Errorf("%s has no licence file", dir)
	}
	return all.String(), nil
}

// billOfMaterials writes a CycloneDX SBOM of the modules in the programs, for vulnerability
// scanners.
func (r *release) billOfMaterials(modules []*debug.Module) error {
	bom := cyclonedx.NewBOM()
	bom.Metadata = &cyclonedx.Metadata{
		Timestamp: r.time.Format(time.RFC3339),
		Component: component(cyclonedx.ComponentTypeApplication, "drossel", module, "v"+r.version),
	}
	var parts []cyclonedx.Component
	for _, m := range modules {
		parts = append(parts, *component(cyclonedx.ComponentTypeLibrary, m.Path, m.Path, m.Version))
	}
	bom.Components = &parts
	return r.write(r.name("sbom.cdx.json"), func(w io.Writer) error {
		encoder := cyclonedx.NewBOMEncoder(w, cyclonedx.BOMFileFormatJSON).SetPretty(true)
		return encoder.EncodeVersion(bom, cyclonedx.SpecVersion1_6)
	})
}

func component(kind cyclonedx.ComponentType, name, path, version string) *cyclonedx.Component {
	url := "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
	return &cyclonedx.Component{Type: kind, Name: name, Version: version, BOMRef: url, PackageURL: url}
}

// checksums writes the checksums of all output files, in the format of sha256sum --check.
func (r *release) checksums() error {
	files, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	return r.write(r.name("checksums.txt"), func(w io.Writer) error {
		for _, f := range files {
			content, err := os.ReadFile(filepath.Join(r.out, f.Name()))
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "%x  %s\n", sha256.Sum256(content), f.Name())
			fmt.Printf("%8.1f MB  %s\n", float64(len(content))/1e6, f.Name())
		}
		return nil
	})
}
