// Package unusual finds the customers whose usage on one day is far above their own recent days, as after
// a leaked API key. It does not read the history itself: package history does.
package unusual
