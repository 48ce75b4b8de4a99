package api

import (
	"bytes"
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// form is how a field is encoded.
type form int8

const (
	fixedForm    form = iota // a number or uuid
	textForm                 // a string
	blobForm                 // bytes, which decoding does not copy
	listForm                 // an array
	optionalForm             // a struct that may be null
	tagsForm                 // the tagged fields that end a flexible struct
)

// field is a part of a message in one version. A struct is the sequence of its fields.
type field struct {
	form form
	// errorCode marks a fixed field that holds one.
	errorCode bool
	// bytes is the width of a fixed field, or what an element of a list or an optional struct takes once decoded.
	bytes   int
	element []field
}

// message is a request or a response.
type message interface {
	SetVersion(int16)
	IsFlexible() bool
	AppendTo([]byte) []byte
}

// layout is the fields of a message in one version.
type layout struct {
	flexible bool
	fields   []field
}

// layouts has the layouts of each API by version, which are derived when they are first needed.
var layouts = func() (all [kmsg.MaxKey + 1][]struct{ request, response func() layout }) {
	for _, s := range table {
		for version := range s.Max + 1 {
			all[s.Key] = append(all[s.Key], struct{ request, response func() layout }{
				sync.OnceValue(func() layout { return layoutOf(kmsg.RequestForKey(s.Key), version) }),
				sync.OnceValue(func() layout { return layoutOf(kmsg.ResponseForKey(s.Key), version) }),
			})
		}
	}
	return all
}()

// layoutOf derives a layout from the codec, which exports no schema: it changes one field at a time and looks at the encoding.
func layoutOf(m message, version int16) layout {
	m.SetVersion(version)
	return layout{flexible: m.IsFlexible(), fields: prober{m}.fields(reflect.ValueOf(m).Elem(), 1)} // The first field is the version.
}

type prober struct{ message }

// with returns the encoding of the message while v has another value.
func (p prober) with(v, value reflect.Value) []byte {
	old := reflect.New(v.Type()).Elem()
	old.Set(v)
	defer v.Set(old)
	v.Set(value)
	return p.AppendTo(nil)
}

func (p prober) fields(v reflect.Value, from int) (fields []field) {
	for i := from; i < v.NumField(); i++ {
		probed := p.probe(v.Field(i))
		if len(probed) == 1 && strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") {
			probed[0].errorCode = true
		}
		fields = append(fields, probed...)
	}
	return fields
}

// probe returns nothing for a field that the version lacks, or that is tagged.
func (p prober) probe(v reflect.Value) []field {
	t := v.Type()
	before := p.AppendTo(nil)
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		var tags kmsg.Tags
		const unknownTag, tagAndLength = 99, 2
		tags.Set(unknownTag, nil)
		if len(p.with(v, reflect.ValueOf(tags))) == len(before)+tagAndLength {
			return []field{{form: tagsForm}}
		}
	case t.Kind() == reflect.Struct:
		if tags := v.FieldByName("UnknownTags"); !p.IsFlexible() || p.probe(tags) != nil {
			return p.fields(v, 0)
		}
	case t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct:
		defer v.SetZero()
		v.Set(withDefaults(reflect.New(t.Elem()).Elem()).Addr())
		if len(p.AppendTo(nil)) > len(before) {
			return []field{{form: optionalForm, bytes: int(t.Elem().Size()), element: p.fields(v.Elem(), 0)}}
		}
	case t.Kind() == reflect.Slice, t.Kind() == reflect.String, t.Kind() == reflect.Pointer:
		// A tagged field grows by more with its first element, since it is left out while it is empty.
		one := len(p.with(v, ofLength(t, 1)))
		two := len(p.with(v, ofLength(t, 2)))
		if one > len(before) && two-one == one-len(before) {
			return []field{p.sequence(v)}
		}
	default:
		if after := p.with(v, another(v)); len(after) == len(before) && !bytes.Equal(after, before) {
			return []field{{form: fixedForm, bytes: int(t.Size())}}
		}
	}
	return nil
}

func (p prober) sequence(v reflect.Value) field {
	switch t := v.Type(); {
	case t.Kind() != reflect.Slice:
		return field{form: textForm}
	case t.Elem().Kind() == reflect.Uint8:
		return field{form: blobForm}
	default:
		defer v.SetZero()
		v.Set(ofLength(t, 1))
		return field{form: listForm, bytes: int(t.Elem().Size()), element: p.probe(v.Index(0))}
	}
}

func withDefaults(v reflect.Value) reflect.Value {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	return v
}

// ofLength returns a slice, a string or a pointer to a string with n elements.
func ofLength(t reflect.Type, n int) reflect.Value {
	if t.Kind() == reflect.Slice {
		list := reflect.MakeSlice(t, n, n)
		for i := range n {
			withDefaults(list.Index(i))
		}
		return list
	}
	text := string(make([]byte, n))
	if t.Kind() == reflect.Pointer {
		return reflect.ValueOf(&text)
	}
	return reflect.ValueOf(text)
}

// another returns a number, bool or uuid that differs from v.
func another(v reflect.Value) reflect.Value {
	other := reflect.New(v.Type()).Elem()
	switch {
	case !v.IsZero():
	case v.Kind() == reflect.Bool:
		other.SetBool(true)
	case v.Kind() == reflect.Array:
		other.Index(0).SetUint(1)
	default:
		other.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
	return other
}
