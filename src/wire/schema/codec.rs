//! Implements the traits of the codec crate (`kafka-protocol`) for messages declared with `schema!`, so that these
//! messages can be served and sent like the crate's own.

/// Implements the codec crate's traits for a message. `header` is the version of its request or response header.
macro_rules! codec {
    ($message:ident, header $header:literal) => {
        impl ::kafka_protocol::protocol::Message for $message {
            const VERSIONS: ::kafka_protocol::protocol::VersionRange = ::kafka_protocol::protocol::VersionRange {
                min: <Self as $crate::schema::Message>::LAYOUT.versions.min,
                max: <Self as $crate::schema::Message>::LAYOUT.versions.max,
            };
            const DEPRECATED_VERSIONS: Option<::kafka_protocol::protocol::VersionRange> = None;
        }

        impl ::kafka_protocol::protocol::HeaderVersion for $message {
            fn header_version(_: i16) -> i16 {
                $header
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

pub(crate) use codec;
