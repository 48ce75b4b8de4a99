package api

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// VisitErrors passes each error code of a response body other than NONE to visit, without decoding the body. With recordsCut, the
// body has the lengths of its records, but not their bytes.
func (s *Spec) VisitErrors(version int16, body []byte, recordsCut bool, visit func(errcode.Code)) {
	if version < 0 || version > s.Max {
		version = 0 // Only ApiVersions answers a version that it does not know, and does so in version 0.
	}
	l := layouts[s.Key][version].response()
	w := walker{in: kbin.Reader{Src: body}, flexible: l.flexible}
	w.visitErrors(l.fields, recordsCut, visit)
}

func (w *walker) visitErrors(fields []field, recordsCut bool, visit func(errcode.Code)) {
	for i := range fields {
		switch f := &fields[i]; {
		case f.errorCode:
			code := errcode.Code(w.in.Int16())
			if code != errcode.None {
				visit(code)
			}
		case f.form == fixedForm:
			w.in.Span(f.bytes)
		case f.form == listForm:
			for n := w.length(f); n > 0 && w.in.Ok(); n-- {
				w.visitErrors(f.element, recordsCut, visit)
			}
		case f.form == blobForm && recordsCut && w.flexible:
			w.in.Uvarint()
		case f.form == blobForm && recordsCut:
			w.in.Int32()
		default:
			w.skip(fields[i : i+1])
		}
	}
}
