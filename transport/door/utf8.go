package door

import (
	"context"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// An HTTP header may contain arbitrary bytes, and some callers, including Envoy and clients in C++
// or PHP, copy it into a protobuf string unchanged. Go's protobuf rejects the whole message if one
// string is not UTF-8. The call would then fail, and its limits would not be enforced.

// AnyText wraps s so that the services registered with it accept messages whose strings are not
// UTF-8. Such strings are converted with Text.
func AnyText(s grpc.ServiceRegistrar) grpc.ServiceRegistrar { return lenientRegistrar{s} }

type lenientRegistrar struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (s lenientRegistrar) RegisterService(desc *grpc.ServiceDesc, impl any) {
	wrapped := *desc
	wrapped.Methods = make([]grpc.MethodDesc, len(desc.Methods))
	for i, m := range desc.Methods {
		wrapped.Methods[i] = grpc.MethodDesc{
			MethodName: m.MethodName,
			Handler: func(
				srv any, ctx context.Context, dec func(any) error, interceptor grpc.UnaryServerInterceptor,
			) (any, error) {
				return m.Handler(srv, ctx, func(into any) error {
					if message, ok := into.(proto.Message); ok {
						return dec(&lenientMessage{message})
					}
					return dec(into)
				}, interceptor)
			},
		}
	}
	s.ServiceRegistrar.RegisterService(&wrapped, impl)
}

// lenientMessage decodes into a message, and repairs invalid UTF-8. It implements the legacy
// protobuf interface, for which gRPC's codec delegates to the Unmarshal method.
type lenientMessage struct{ msg proto.Message }

func (*lenientMessage) Reset()         {}
func (*lenientMessage) String() string { return "lenientMessage" }
func (*lenientMessage) ProtoMessage()  {}

// Unmarshal decodes b. If that fails, it escapes the strings in b and tries again.
func (r *lenientMessage) Unmarshal(b []byte) error {
	err := proto.Unmarshal(b, r.msg)
	if err == nil {
		return nil
	}
	if proto.Unmarshal(appendEscaped(nil, b, r.msg.ProtoReflect().Descriptor()), r.msg) != nil {
		return err
	}
	return nil
}

// appendEscaped appends the encoded message b to dst, with Text applied to all its strings,
// recursively. Malformed data is copied unchanged.
func appendEscaped(dst, b []byte, desc protoreflect.MessageDescriptor) []byte {
	for len(b) > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		if tag < 0 {
			return append(dst, b...)
		}
		size := protowire.ConsumeFieldValue(number, kind, b[tag:])
		if size < 0 {
			return append(dst, b...)
		}
		field, value := desc.Fields().ByNumber(number), b[:tag+size]
		b = b[tag+size:]
		if field == nil || kind != protowire.BytesType ||
			field.Kind() != protoreflect.StringKind && field.Kind() != protoreflect.MessageKind {
			dst = append(dst, value...)
			continue
		}
		dst = protowire.AppendTag(dst, number, kind)
		inner, _ := protowire.ConsumeBytes(value[tag:])
		if field.Kind() == protoreflect.StringKind {
			dst = protowire.AppendString(dst, Text(string(inner)))
		} else {
			dst = protowire.AppendBytes(dst, appendEscaped(nil, inner, field.Message()))
		}
	}
	return dst
}

// escapeBase is the start of the 256 private-use code points that represent invalid bytes.
const escapeBase = '\uF700'

// Text returns text as valid UTF-8, with each invalid byte replaced by a private-use character.
// Strings that differ in their invalid bytes remain distinct.
func Text(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && size == 1 {
			r = escapeBase + rune(text[0])
		}
		b.WriteRune(r)
		text = text[size:]
	}
	return b.String()
}
