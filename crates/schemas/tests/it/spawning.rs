//! The futures of the public API can be passed to `tokio::spawn`. The compiler is the test, so no
//! function here is ever called.
#![allow(dead_code, reason = "the functions only have to compile")]

use milena::{BoxError, ConsumerRecord, Producer, Record, ShareRecord};
use milena_schemas::dynamic::{JsonDecoder, JsonEncoder};
use milena_schemas::{
    AvroDeserializer, AvroSerializer, JsonDeserializer, JsonSerializer, Part, ProtobufDeserializer,
    ProtobufSerializer, Schema, SchemaRegistry, Version,
};

fn spawn(task: impl Future<Output = Result<(), BoxError>> + Send + 'static) {
    tokio::spawn(task);
}

fn registry(registry: SchemaRegistry, schema: Schema) {
    spawn(async move {
        for subject in &registry.subjects().await? {
            registry.versions(subject).await?;
            registry.version(subject, Version::Latest).await?;
            registry.compatibility_level(subject).await?;
            registry.check(subject, &schema).await?;
            registry.look_up(subject, &schema).await?;
            JsonEncoder::for_subject(&registry, subject, Version::Latest, None).await?;
            registry.delete(subject, None, false).await?;
        }

        let id = registry.register("orders-value", &schema).await?;
        let parsed = registry.parse(&registry.schema_by_id(id).await?).await?;
        registry.register_imports(&parsed).await?;
        JsonEncoder::for_id(&registry, id, Some("Order")).await?;
        Ok(())
    });
}

fn serializers(
    producer: Producer,
    avro: AvroSerializer,
    json: JsonSerializer,
    protobuf: ProtobufSerializer,
    lines: Vec<String>,
) {
    spawn(async move {
        let with_keys = producer.typed(avro).keys(json);
        let without_keys = producer.typed(protobuf);
        for line in &lines {
            let words = Vec::from_iter(line.split(' '));
            with_keys.send_with_key(Record::to("lines"), line.as_str(), &words).await?.await?;
            without_keys.send(Record::to("lines"), line).await?.await?;
        }
        Ok(())
    });
}

fn deserializers(
    avro: AvroDeserializer,
    json: JsonDeserializer,
    protobuf: ProtobufDeserializer,
    records: Vec<ConsumerRecord>,
) {
    spawn(async move {
        for record in records.iter().filter(|record| record.value.is_some()) {
            avro.key::<String>(record).await?;
            json.value::<String>(record).await?;
            protobuf.value::<String>(record).await?;
        }
        Ok(())
    });
}

fn decoder(decoder: JsonDecoder, record: ConsumerRecord, shared: ShareRecord) {
    spawn(async move {
        let mut json = Vec::new();
        decoder.decode(&record, Part::Value, &mut json).await?;
        decoder.decode(&shared, Part::Key, &mut json).await?;
        Ok(())
    });
}
