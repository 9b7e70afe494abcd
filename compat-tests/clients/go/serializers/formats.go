package main

import (
	"encoding/json"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A format has the codec that franz-go leaves to its users.
type format struct {
	name      string
	kind      sr.SchemaType
	reference string
	codec     func(text string, references map[string]string) []sr.EncodingOpt
}

var formats = []format{
	{"avro", sr.TypeAvro, "shop.Address", avroCodec},
	{"json", sr.TypeJSON, "address.json", jsonCodec},
	{"proto", sr.TypeProtobuf, "address.proto", protobufCodec},
}

func avroCodec(text string, references map[string]string) []sr.EncodingOpt {
	var names avro.SchemaCache
	for _, reference := range references {
		must(avro.ParseWithCache(reference, "", &names))
	}
	schema := must(avro.ParseWithCache(text, "", &names))
	return []sr.EncodingOpt{
		sr.EncodeFn(func(value any) ([]byte, error) { return avro.Marshal(schema, value) }),
		sr.DecodeFn(func(data []byte, value any) error { return avro.Unmarshal(schema, data, value) }),
	}
}

func jsonCodec(string, map[string]string) []sr.EncodingOpt {
	return []sr.EncodingOpt{sr.EncodeFn(json.Marshal), sr.DecodeFn(json.Unmarshal)}
}

func protobufCodec(text string, files map[string]string) []sr.EncodingOpt {
	files["order.proto"] = text
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(files)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
	descriptor := must(compiler.Compile(ctx, "order.proto"))[0].Messages().ByName("Order")
	message := dynamicpb.NewMessage(descriptor)
	return []sr.EncodingOpt{
		sr.Index(descriptor.Index()),
		sr.EncodeFn(func(value any) ([]byte, error) {
			check(protojson.Unmarshal(must(json.Marshal(value)), message))
			return proto.Marshal(message)
		}),
		sr.DecodeFn(func(data []byte, value any) error {
			check(proto.Unmarshal(data, message))
			return json.Unmarshal(must(protojson.Marshal(message)), value)
		}),
	}
}
