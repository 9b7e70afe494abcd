//! Implements the traits of the codec crate (`kafka-protocol`) for messages declared with `schema!`, so that these
//! messages can be served and sent like the crate's own.

/// Implements the codec crate's traits for the request and the response of an API.
macro_rules! api {
    ($request:ident, $response:ident) => {
        /// The layouts of both messages. The compatibility tests compare them with Apache Kafka's schemas.
        pub const LAYOUTS: &[$crate::schema::Layout] =
            &[<$request as $crate::schema::Message>::LAYOUT, <$response as $crate::schema::Message>::LAYOUT];

        impl ::kafka_protocol::protocol::Request for $request {
            const KEY: i16 = <Self as $crate::schema::Message>::LAYOUT.key;
            type Response = $response;
        }

        $crate::schema::api!($request, header request_header_version);
        $crate::schema::api!($response, header response_header_version);
    };
    ($message:ident, header $header_version:ident) => {
        impl ::kafka_protocol::protocol::Message for $message {
            const VERSIONS: ::kafka_protocol::protocol::VersionRange = ::kafka_protocol::protocol::VersionRange {
                min: <Self as $crate::schema::Message>::LAYOUT.versions.min,
                max: <Self as $crate::schema::Message>::LAYOUT.versions.max,
            };
            const DEPRECATED_VERSIONS: Option<::kafka_protocol::protocol::VersionRange> = None;
        }

        impl ::kafka_protocol::protocol::HeaderVersion for $message {
            fn header_version(version: i16) -> i16 {
                const KEY: $crate::ApiKey = $crate::ApiKey::of(<$message as $crate::schema::Message>::LAYOUT.key).unwrap();
                KEY.$header_version(version)
            }
        }

        impl ::kafka_protocol::protocol::Encodable for $message {
            fn encode<B: ::kafka_protocol::protocol::buf::ByteBufMut>(
                &self,
                buf: &mut B,
                version: i16,
            ) -> ::anyhow::Result<()> {
                let mut body = ::bytes::BytesMut::new();
                $crate::schema::Message::encode_body(self, &mut body, version)?;
                buf.put_slice(&body);
                Ok(())
            }

            fn compute_size(&self, version: i16) -> ::anyhow::Result<usize> {
                let mut body = ::bytes::BytesMut::new();
                $crate::schema::Message::encode_body(self, &mut body, version)?;
                Ok(body.len())
            }
        }

        impl ::kafka_protocol::protocol::Decodable for $message {
            fn decode<B: ::kafka_protocol::protocol::buf::ByteBuf>(
                buf: &mut B,
                version: i16,
            ) -> ::anyhow::Result<Self> {
                let mut body = buf.copy_to_bytes(buf.remaining());
                Ok(<Self as $crate::schema::Message>::decode_body(&mut body, version)?)
            }
        }
    };
}

pub(crate) use api;
