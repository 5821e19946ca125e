#!/usr/bin/env bash
# A real one-node Kubernetes (kubelet, containerd, runc, kube-proxy, CoreDNS) in namespaces of its own.
#
#   kube.sh tools                    fetches the programs, once
#   kube.sh up                       starts an empty cluster
#   kube.sh run COMMAND...           runs kubectl, helm, curl and so on in the cluster's network
#   kube.sh import IMAGE.tar         loads an image archive, such as that of a release
#   kube.sh image NAME PROGRAM [FILE...]   makes an image that has these files in /, and starts PROGRAM
#   kube.sh ctr ARGUMENT...          runs the client of the cluster's containerd
#   kube.sh down                     ends every process, and removes the cluster's files and cgroups
#
# It needs root on Debian with cgroup v1, and micromamba, gcc, openssl, iproute2 and nftables.
# KUBE_DIR holds the tools and the state. KUBE_DNS_TTL is how long CoreDNS caches answers (default 30).
# The cluster has no route out, so it pulls no image. It cannot write machine-wide sysctls, and its cgroups are below
# those of the caller. NetworkPolicies and the sizes of volumes are not enforced.
set -euo pipefail
dir=${KUBE_DIR:-${TMPDIR:-/tmp}/drossel-kube}
tools=$dir/tools state=$dir/state node=10.244.0.1 ttl=${KUBE_DNS_TTL:-30}
export PATH=$tools/conda/bin:$tools/usr/bin:$tools/usr/sbin:$PATH KUBECONFIG=$state/kubeconfig
export KUBECACHEDIR=$state/cache HELM_CACHE_HOME=$state/helm HELM_CONFIG_HOME=$state/helm

die() { echo "kube.sh: $*" >&2; exit 2; }
await() {
	local end=$((SECONDS + 300))
	until "$@" >/dev/null 2>&1; do
		[ -n "$(init_pid)" ] && ((SECONDS < end)) || die "gave up on: $*; see $state/log"
		sleep 2
	done
}
init_pid() { # the cluster's first process, if it runs
	local parent
	parent=$(cat "$state/pid" 2>/dev/null) && grep -qsF "KUBE_DIR=$dir" "/proc/$parent/environ" && pgrep -P "$parent" || true
}
run() { nsenter -t "$(init_pid)" -n env no_proxy='*' NO_PROXY='*' "$@"; }
ctr() { nsenter -t "$(init_pid)" -n -m -p "$tools/usr/bin/ctr" -n k8s.io "$@"; }
import() { ctr images import - <"$1"; }
hierarchies() { awk -F: '$2 != "" {name = $2; sub("name=", "", name); print name, $2, $3}' /proc/self/cgroup; }

tools() {
	mkdir -p "$tools/usr/bin" && cd "$tools"
	[ -d conda ] || micromamba create -y -q -p "$tools/conda" --override-channels -c conda-forge \
		kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd coredns
	if ! [ -e usr/bin/containerd ]; then # unpacked, not installed, so that no service starts
		apt-get download -qq containerd runc containernetworking-plugins
		for deb in *.deb; do dpkg -x "$deb" . && rm "$deb"; done
	fi
	gcc -static -o pause -x c - <<-C
		#include <signal.h>
		#include <unistd.h>
		int main(void) { signal(SIGTERM, _exit); signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
	C
}

image() {
	local name=$1 program=$2 t sum
	t=$(mktemp -d) && mkdir -m 755 "$t/root" && cp "${@:2}" "$t/root"
	{ ldd "$program" 2>/dev/null || true; } | { grep -o '/[^ ]*' || true; } | xargs -r cp -L --parents -t "$t/root"
	tar -C "$t/root" -cf "$t/layer.tar" . && sum=$(sha256sum <"$t/layer.tar")
	cat >"$t/config.json" <<-J
		{"architecture": "$(dpkg --print-architecture)", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:${sum%% *}"]},
		 "config": {"Entrypoint": ["/${program##*/}"], "User": "65532:65532", "Env": ["GODEBUG=netdns=go"]}}
	J
	echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" >"$t/manifest.json"
	tar -C "$t" -c manifest.json config.json layer.tar | ctr images import -
	rm -rf "$t"
}

configure() {
	local token
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens.csv
	openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=kube -addext "subjectAltName=IP:$node" 2>/dev/null
	echo "nameserver $node" >resolv.conf
	cat >kubeconfig <<-Y
		{"apiVersion": "v1", "kind": "Config", "current-context": "k", "contexts": [{"name": "k", "context": {"cluster": "k", "user": "k"}}],
		 "clusters": [{"name": "k", "cluster": {"server": "https://$node:6443", "certificate-authority": "$state/tls.crt"}}],
		 "users": [{"name": "k", "user": {"token": "$token"}}]}
	Y
	chmod 600 kubeconfig
	cat >containerd.toml <<-T
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		disable_apparmor = true
		cni = {bin_dir = "$tools/usr/lib/cni", conf_dir = "$state/cni"}
	T
	cat >cni/pods.conflist <<-J
		{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
		 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/16"}}]}
	J
	cat >kubelet.yaml <<-Y
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		featureGates: {KubeletInUserNamespace: true}
		protectKernelDefaults: true
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
		clusterDNS: [$node]
		clusterDomain: cluster.local
		failCgroupV1: false
		failSwapOn: false
		oomScoreAdj: 1
		makeIPTablesUtilChains: false
		volumePluginDir: /var/lib/kubelet/volume-plugins
		imageGCHighThresholdPercent: 100
		evictionHard: {memory.available: 10Mi}
	Y
	cat >Corefile <<-C
		cluster.local {
		  errors
		  kubernetes {
		    kubeconfig $state/kubeconfig k
		    ttl $ttl
		  }
		  cache $ttl
		  loadbalance
		}
		. {
		  template ANY ANY {
		    rcode NXDOMAIN
		  }
		}
	C
}

volumes() {
	echo '{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
	  metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}' | sed '1i---'
	for i in $(seq 40); do
		mkdir -p "$state/volumes/$i"
		echo "---"
		echo "{apiVersion: v1, kind: PersistentVolume, metadata: {name: volume-$i}, spec: {storageClassName: local,
		  capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], local: {path: $state/volumes/$i},
		  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
	done
}

up() {
	[ -e "$state" ] && die "$state exists: run down first"
	[ -d /sys/fs/cgroup/memory ] || die "only cgroup v1 is supported"
	mkdir -p "$state"/{log,lib,cni} && cd "$state" && configure
	(
		while read -r name _ path; do
			group=/sys/fs/cgroup/$name${path%/}/drossel-kube-$$
			mkdir "$group"
			echo "$group" >>cgroups
			if [ "$name" = cpuset ]; then for f in cpus mems; do cat "$group/../cpuset.$f" >"$group/cpuset.$f"; done; fi
			# By default, the whole cluster would get as much of a busy machine as one process.
			if [ -e "$group/cpu.shares" ]; then echo 8192 >"$group/cpu.shares"; fi
			echo $BASHPID >"$group/cgroup.procs"
		done < <(hierarchies)
		echo $BASHPID >pid
		exec env -i PATH="$PATH" KUBE_DIR="$dir" HOME="$state" \
			unshare --net --mount --pid --cgroup --uts --ipc --fork --kill-child --mount-proc bash "$self" init
	) </dev/null >log/init 2>&1 &
	sleep 3
	await ctr version
	image localhost/pause:1 "$tools/pause"
	await run kubectl wait --for=condition=Ready node/kube
	await run kubectl get serviceaccount default
	await run nft list table ip kube-proxy # without it, pods run but no Service answers
	volumes | run kubectl create --validate=false -f - >/dev/null
	run kubectl get nodes -o wide
}

init() {
	[ $$ = 1 ] || die "init is internal"
	cd "$state"
	hostname kube
	mount -n -t tmpfs tmpfs /run
	mount --bind lib /var/lib
	mount --bind log /var/log
	mount --bind resolv.conf /etc/resolv.conf
	mount --bind /dev/null /dev/kmsg
	umount -l /sys
	mount -t sysfs sysfs /sys
	mount -o remount,bind,ro /sys
	mount -t tmpfs tmpfs /sys/fs/cgroup
	hierarchies | while read -r name options _; do
		mkdir "/sys/fs/cgroup/$name"
		mount -t cgroup -o "${options/#name=/none,name=}" cgroup "/sys/fs/cgroup/$name"
	done
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net # these belong to the network namespace
	mount -o remount,bind,ro /proc/sys
	[ ! -w /proc/sys/vm/overcommit_memory ] || die "the sysctls are still writable"
	# The kubelet writes these unless they have its values, so it is shown private files.
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
		kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		echo "${setting#*=}" >"/run/${setting##*/}"
		mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
	done
	mount --make-rshared /
	ip link set lo up
	ip link add cni0 address 02:00:00:00:00:01 type bridge
	ip address add $node/16 dev cni0
	ip link set cni0 up
	ip route add 10.96.0.0/16 dev cni0

	start() { "$@" >"log/$1" 2>&1 & }
	start containerd --config containerd.toml
	start etcd --data-dir /run/etcd --unsafe-no-fsync --log-level error
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node --service-cluster-ip-range 10.96.0.0/16 \
		--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens.csv --authorization-mode RBAC \
		--service-account-issuer kube --service-account-key-file tls.key --service-account-signing-key-file tls.key \
		--kubelet-preferred-address-types InternalIP --feature-gates SizeBasedListCostEstimate=false
	until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 2; done
	start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file tls.crt \
		--service-account-private-key-file tls.key --flex-volume-plugin-dir /var/lib/flex --node-monitor-grace-period 10m
	start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
	start kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $node
	start kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --cluster-cidr 10.244.0.0/16 --oom-score-adj 1 \
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
	start coredns -conf Corefile
	wait
}

down() {
	local pid group
	pid=$(init_pid)
	if [ -n "$pid" ]; then
		kill -9 "$pid" # which ends its whole PID namespace
		while [ -e "/proc/$pid" ]; do sleep .5; done
		sleep 1
	fi
	if [ -e "$state/cgroups" ]; then
		while read -r group; do [ ! -d "$group" ] || find "$group" -depth -type d -exec rmdir {} +; done <"$state/cgroups"
	fi
	rm -rf "$state"
}

self=$(realpath "$0")
case ${1:-} in
tools | up | run | import | image | ctr | down | init) "$@" ;;
*) sed -n '2,15s/^# \?//p' "$0" && exit 2 ;;
esac
