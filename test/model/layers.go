package model

// Layers models one name that has a limit in code: the code gives its default, a policy replaces that, and an
// override changes either for one key. The limit has a rate and a quota, whose periods are so long that nothing
// refills or renews. The zero value has no usage, no policy and no overrides.
type Layers struct {
	// Policy is nil unless a policy has the name.
	Policy *Amounts
	// Off is set while the limits of the name are off.
	Off bool

	overrides map[string]LayerOverride
	used      map[layerKey]Amounts
}

// Amounts has a number for the rate, and one for the quota.
type Amounts struct{ Rate, Quota int64 }

// A LayerOverride changes the amounts that are not nil.
type LayerOverride struct {
	Rate, Quota *int64
	Unlimited   bool
}

// A layerKey identifies counts. Those of a policy are apart from those of the code.
type layerKey struct {
	key      string
	byPolicy bool
}

// Set adds a change to the override of a key.
func (l *Layers) Set(key string, change LayerOverride) {
	if l.overrides == nil {
		l.overrides = make(map[string]LayerOverride)
	}
	if was := l.overrides[key]; !change.Unlimited && change.Rate == nil {
		change.Rate = was.Rate
	} else if !change.Unlimited && change.Quota == nil {
		change.Quota = was.Quota
	}
	l.overrides[key] = change
}

// Remove removes the override of a key.
func (l *Layers) Remove(key string) { delete(l.overrides, key) }

// Limits returns the amounts of a key, given those that the code states. It reports false if the key is unlimited.
func (l *Layers) Limits(key string, code Amounts) (limits Amounts, limited bool) {
	limits = code
	if l.Policy != nil {
		limits = *l.Policy
	}
	o := l.overrides[key]
	if o.Rate != nil {
		limits.Rate = *o.Rate
	}
	if o.Quota != nil {
		limits.Quota = *o.Quota
	}
	return limits, !o.Unlimited
}

// Used returns the usage of a key under the layer that decides.
func (l *Layers) Used(key string) Amounts { return l.used[layerKey{key, l.Policy != nil}] }

// Admits reports whether a request would be admitted. A limit of 0 stays on when others are off.
func (l *Layers) Admits(key string, code Amounts) bool {
	limits, limited := l.Limits(key, code)
	used := l.Used(key)
	if l.Off {
		used = Amounts{}
	}
	return !limited || used.Rate < limits.Rate && used.Quota < limits.Quota
}

// Charge counts an admitted request. One that is admitted only because limits are off costs the rate nothing.
func (l *Layers) Charge(key string, code Amounts) {
	limits, limited := l.Limits(key, code)
	if !limited {
		return
	}
	used := l.Used(key)
	if used.Rate < limits.Rate && used.Quota < limits.Quota {
		used.Rate++
	}
	used.Quota++
	if l.used == nil {
		l.used = make(map[layerKey]Amounts)
	}
	l.used[layerKey{key, l.Policy != nil}] = used
}
