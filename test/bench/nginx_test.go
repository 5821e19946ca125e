package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const nginxWithoutLimiter = "events {}\nhttp { server { listen 127.0.0.1:8080; location / { empty_gif; } } }"

// startNginxSites starts nginx with the shipped configuration, with Lua and Redis, and without a limiter.
func startNginxSites(b *testing.B, on backend) [3]*site {
	if _, err := os.Stat("/usr/lib/nginx/modules/ngx_http_lua_module.so"); err != nil {
		b.Skip("it needs Debian's nginx, libnginx-mod-http-lua and lua-nginx-redis")
	}
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			b.Fatal(err)
		}
		return string(text)
	}
	drossel, redis, none := newSites(b)
	drossel.startDaemons(b, on, oneRate("ip"), "--trusted-networks", "127.0.0.0/8")
	drossel.addNginx(b, read("../../transport/gateways/nginx.conf"),
		"127.0.0.1:7080", drossel.servers.http[0], "proxy_pass http://127.0.0.1:9000;", "empty_gif;")
	_, port, _ := strings.Cut(redis.servers.redis[0], ":")
	redis.addNginx(b, read("apps/nginx-lua.conf"), "6379", port)
	none.addNginx(b, nginxWithoutLimiter)
	return [3]*site{drossel.connect(b), redis.connect(b), none.connect(b)}
}

// addNginx starts nginx as one process, after replacing pairs of texts in its configuration.
func (s *site) addNginx(b *testing.B, config string, replacements ...string) {
	dir, addr := b.TempDir(), freeAddrs(b, 1)[0]
	http := "http { access_log off; keepalive_requests 1000000; keepalive_timeout 1h;"
	for kind := range strings.FieldsSeq("client_body proxy fastcgi uwsgi scgi") {
		http += fmt.Sprintf(" %s_temp_path %[1]s;", kind)
	}
	config = strings.NewReplacer(append(replacements, "127.0.0.1:8080", addr, "\nhttp {", "\n"+http)...).Replace(config)
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600); err != nil {
		b.Fatal(err)
	}
	s.apps.daemons = append(s.apps.daemons, start(b, "nginx", nil,
		"-e", "stderr", "-p", dir, "-c", "nginx.conf", "-g", "daemon off; master_process off; pid nginx.pid;"))
	s.apps.http = append(s.apps.http, addr)
}
