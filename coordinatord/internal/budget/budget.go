// Package budget is how the machines of a coordinator count what they keep for tenants, and ask whether they may keep more.
//
// It owns how state is weighed. It must never know the limits or the totals: those come from the machine's owner.
package budget

import (
	"reflect"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// Accounts holds the tenants' totals. Its methods must not block.
type Accounts interface {
	// Add changes what a shard keeps for a tenant.
	Add(p tenant.Prefix, l tenant.Limit, n int64)
	// Check fails with POLICY_VIOLATION if n more would exceed a limit. n is positive.
	Check(p tenant.Prefix, l tenant.Limit, n int64) error
	// CheckMarkers fails with POLICY_VIOLATION if the tenant's partitions have no room for the markers of more transactions.
	CheckMarkers(p tenant.Prefix) error
	// IsCrowded reports whether what is idle should make room.
	IsCrowded(p tenant.Prefix, l tenant.Limit) bool
}

// Book charges the tenant of a group or a transactional id. Without Accounts it counts and refuses nothing.
type Book struct{ Accounts Accounts }

// Counts reports whether an id is a tenant's. Others need not be weighed.
func (b Book) Counts(id string) bool { return b.Accounts != nil && tenant.PrefixOf(id) != "" }

// Add changes what is kept under an id.
func (b Book) Add(id string, l tenant.Limit, n int64) {
	if n != 0 && b.Counts(id) {
		b.Accounts.Add(tenant.PrefixOf(id), l, n)
	}
}

// Check fails with POLICY_VIOLATION if an id's tenant has no room for a growth. What does not grow is never refused.
func (b Book) Check(id string, l tenant.Limit, growth int64) error {
	if growth <= 0 || !b.Counts(id) {
		return nil
	}
	return b.Accounts.Check(tenant.PrefixOf(id), l, growth)
}

// CheckMarkers is that of Accounts for an id's tenant.
func (b Book) CheckMarkers(id string) error {
	if !b.Counts(id) {
		return nil
	}
	return b.Accounts.CheckMarkers(tenant.PrefixOf(id))
}

// IsCrowded is that of Accounts for an id's tenant.
func (b Book) IsCrowded(id string, l tenant.Limit) bool {
	return b.Counts(id) && b.Accounts.IsCrowded(tenant.PrefixOf(id), l)
}

// indexEntryBytes is what a name in a list takes in addition, because groups index the topics that members subscribe to.
const indexEntryBytes = 64

// Weigh returns the bytes of memory behind a decoded message: what its pointers, slices and strings refer to. The encoded size
// would not do, since a list of short names takes ten times as much once it is decoded.
func Weigh(message any) int64 { return weigh(reflect.ValueOf(message)) }

func weigh(v reflect.Value) (bytes int64) {
	switch kind := v.Kind(); {
	case kind == reflect.String:
		return int64(v.Len())
	case kind == reflect.Pointer && !v.IsNil():
		return int64(v.Type().Elem().Size()) + weigh(v.Elem())
	case kind == reflect.Struct:
		for i := range v.NumField() {
			bytes += weigh(v.Field(i))
		}
	case kind == reflect.Slice:
		element := v.Type().Elem()
		bytes = int64(v.Len()) * int64(element.Size())
		if element.Kind() == reflect.String {
			bytes += int64(v.Len()) * indexEntryBytes
		}
		for i := 0; element.Kind() > reflect.Array && i < v.Len(); i++ {
			bytes += weigh(v.Index(i))
		}
	case kind == reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			bytes += int64(v.Type().Key().Size()+v.Type().Elem().Size()) + weigh(entry.Key()) + weigh(entry.Value())
		}
	}
	return bytes
}
