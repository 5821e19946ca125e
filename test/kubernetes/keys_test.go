package kubernetes

// idle starts no pod.
const idle = "--set replicas=0 "

func (n *namespace) key(name string) string {
	n.Helper()
	return n.sh("kubectl get secret drossel-keys -o jsonpath={.data." + name + "} | base64 -d")
}

// wantKeysKept sets both keys to a value, and runs a script that must not change them.
func (n *namespace) wantKeysKept(value, script string) {
	n.Helper()
	n.sh(`kubectl patch secret drossel-keys -p '{"stringData": {"admin-token": "` + value + `", "secret": "` + value + `"}}'`)
	n.sh(script)
	for _, name := range []string{"admin-token", "secret"} {
		if got := n.key(name); got != value {
			n.Errorf("%s is %q, want %q after:\n%s", name, got, value, script)
		}
	}
}

// testRollbacks: no rollback changes the keys that the user has created, with or without hooks.
func testRollbacks(n *namespace) {
	n.sh("kubectl create secret generic drossel-keys; kubectl create secret generic other --from-literal=admin-token=moved")
	for _, flags := range []string{"", " --no-hooks --server-side=false"} {
		move := upgrade + "--set adminToken.existingSecret=other" + flags
		rollback := "helm rollback drossel 1" + flags
		n.wantKeysKept("first", install+idle+flags+";"+upgrade+"--set zone=a"+flags)
		n.wantKeysKept("edited", rollback)
		n.want("! "+move+" 2>&1", "Put the new token into both")
		n.wantKeysKept("moved", move+";"+rollback+"; helm uninstall drossel")
	}
}

// testGeneratedKeys: as in 0.5, generated keys need no hook. The guide's commands take them out of all revisions.
func testGeneratedKeys(n *namespace) {
	n.want(install+"--no-hooks --wait --set replicas=1"+quota("quota", 10), "a rollback to it restores them")
	n.wantAdmitted("ann", 10)
	n.sh(block(n.T, chartGuide, "owner=helm"))
	n.wantAdmitted("ann", 0)
	n.sh("helm upgrade drossel cmd/release/chart" + small + idle + quota("quota", 10))
	n.wantKeysKept("edited", "helm rollback drossel 2")
	n.want("! helm get manifest drossel --revision 1 2>&1", "not found")
	n.wantKeysKept("first", "helm uninstall drossel;"+install+idle+";"+upgrade)
	n.wantKeysKept("edited", "helm rollback drossel 1")
}
