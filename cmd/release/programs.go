package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
)

// program is drossel for one system.
type program struct {
	system
	path string
}

// goEnvironment leaves nothing of the machine in what is built.
var goEnvironment = []string{"CGO_ENABLED=0", "GOFLAGS=", "GOWORK=off", "GOEXPERIMENT=", "GOAMD64=v1", "GOARM64=v8.0"}

// programs builds drossel for some systems. None needs a library of its system.
func (r *release) programs(ctx context.Context, chosen []system) (programs []program, err error) {
	for _, s := range chosen {
		fmt.Println("building for", s)
		p := program{system: s}
		name := "drossel"
		if s.os == "windows" {
			name += ".exe"
		}
		if p.path, err = r.inWork(s.os, s.arch, name); err != nil {
			return nil, err
		}
		environment := append([]string{"GOOS=" + s.os, "GOARCH=" + s.arch}, goEnvironment...)
		if _, err := outputWith(ctx, environment, r.source, "go", "build", "-trimpath", "-buildvcs=true", "-ldflags=-s -w", "-o", p.path, "./cmd/drossel"); err != nil {
			return nil, err
		}
		programs = append(programs, p)
	}
	return programs, nil
}

// texts returns the files that accompany every binary: the licence, the manual, man pages, shell
// completions, alert rules and dashboards.
func (r *release) texts(ctx context.Context) ([]file, error) {
	path, err := r.inWork("native", "drossel")
	if err != nil {
		return nil, err
	}
	if _, err := outputWith(ctx, goEnvironment, r.source, "go", "build", "-trimpath", "-tags=manual", "-o", path, "./cmd/drossel"); err != nil {
		return nil, err
	}
	texts := []file{{name: "LICENSE", path: filepath.Join(r.source, "LICENSE")}, {name: "README.md", path: filepath.Join(r.source, "README.md")}}
	// The manual keeps its path, so that the README's links to it work.
	const manual = "cmd/drossel/docs"
	docs, err := filesIn(filepath.Join(r.source, filepath.FromSlash(manual)))
	if err != nil {
		return nil, err
	}
	for _, f := range docs {
		texts = append(texts, file{name: manual + "/" + f.name, path: f.path})
	}
	for _, name := range []string{"alerts.yaml", "dashboards/platform.json", "dashboards/product.json", "dashboards/business.json"} {
		texts = append(texts, file{name: "monitoring/" + name, path: filepath.Join(r.source, "node", "metrics", name)})
	}
	for shell, suffix := range map[string]string{"bash": "bash", "zsh": "zsh", "fish": "fish", "powershell": "ps1"} {
		script, err := output(ctx, r.work, path, "completion", shell)
		if err != nil {
			return nil, err
		}
		f := file{name: "completions/drossel." + suffix}
		if f.path, err = r.inWork("texts", f.name); err != nil {
			return nil, err
		}
		if err := os.WriteFile(f.path, []byte(script+"\n"), 0o644); err != nil {
			return nil, err
		}
		texts = append(texts, f)
	}
	folder := filepath.Join(r.work, "texts", "man")
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}
	if _, err := outputWith(ctx, []string{fmt.Sprintf("SOURCE_DATE_EPOCH=%d", r.time.Unix())}, r.work, path, "manual", folder); err != nil {
		return nil, err
	}
	pages, err := filepath.Glob(filepath.Join(folder, "*.1"))
	for _, page := range pages {
		texts = append(texts, file{name: "man/" + filepath.Base(page), path: page})
	}
	slices.SortFunc(texts, func(a, b file) int { return strings.Compare(a.name, b.name) })
	return texts, err
}

// modulesOf returns the modules that are in some of the programs, and Go's own library, by path.
func modulesOf(programs []program) ([]*debug.Module, error) {
	all := make(map[string]*debug.Module)
	for _, p := range programs {
		info, err := buildinfo.ReadFile(p.path)
		if err != nil {
			return nil, err
		}
		all["std"] = &debug.Module{Path: "std", Version: strings.TrimPrefix(info.GoVersion, "go")}
		for _, m := range info.Deps {
			if m.Replace != nil {
				m = m.Replace
			}
			all[m.Path] = m
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *debug.Module) int { return strings.Compare(a.Path, b.Path) }), nil
}
