package golden

import (
	"fmt"
	"reflect"
	"slices"
	"time"
)

// Filled returns a value in which all exported numbers and strings differ.
func Filled[T any]() (value T) {
	new(filler).fill(&value)
	return value
}

// filler gives each exported field another value.
type filler struct {
	// The nth boolean is true in the samples whose bit is set in n.
	sample   int
	booleans uint
	last     int64
	// followed has the types of the pointers that lead to the current field. A type that contains itself is filled once.
	followed []reflect.Type
}

func (f *filler) fill(pointer any) { f.set(reflect.ValueOf(pointer).Elem()) }

func (f *filler) next() int64 {
	f.last++
	return f.last
}

func (f *filler) set(v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(f.next(), 0).UTC()))
	case v.CanInt():
		v.SetInt(f.next())
	case v.CanUint():
		v.SetUint(uint64(f.next()))
	case v.CanFloat():
		v.SetFloat(float64(f.next()) + 0.5)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("s", f.next()))
	case v.Kind() == reflect.Bool:
		f.booleans++
		v.SetBool(f.booleans>>f.sample&1 == 1)
	default:
		f.setParts(v)
	}
}

func (f *filler) setParts(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if slices.Contains(f.followed, v.Type()) {
			return
		}
		f.followed = append(f.followed, v.Type())
		v.Set(reflect.New(v.Type().Elem()))
		f.set(v.Elem())
		f.followed = f.followed[:len(f.followed)-1]
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.set(v.Index(0))
	case reflect.Array:
		for i := range v.Len() {
			f.set(v.Index(i))
		}
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		f.set(key)
		f.set(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				f.set(value)
			}
		}
	}
}

// fields returns a line for each field that is set, with its path and its value.
func fields(path string, v reflect.Value) (lines []string) {
	line := func(format string, value any) []string { return []string{path + " = " + fmt.Sprintf(format, value)} }
	switch kind := v.Kind(); {
	case !v.IsValid() || v.IsZero():
	case v.Type() == reflect.TypeFor[time.Time]():
		return line("%v", v.Interface())
	case kind == reflect.Pointer || kind == reflect.Interface:
		return fields(path, v.Elem())
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			lines = append(lines, fields(path+"."+field.Name, value)...)
		}
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			entry := fmt.Sprintf("%s[%v]", path, key)
			if value.IsZero() { // The map is a set.
				lines = append(lines, entry)
			}
			lines = append(lines, fields(entry, value)...)
		}
		slices.Sort(lines)
	case kind == reflect.Slice || kind == reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return line("%d", v)
		}
		for i := range v.Len() {
			lines = append(lines, fields(fmt.Sprintf("%s[%d]", path, i), v.Index(i))...)
		}
	case v.CanInt() || v.CanUint():
		return line("%d", v)
	default:
		return line("%#v", v)
	}
	return lines
}
