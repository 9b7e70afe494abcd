"""aiokafka. Its event loop runs in its own thread, so that the clients continue between calls."""

import asyncio
import ssl
import threading
import time

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import CommitFailedError, IllegalStateError

from contract import CERTIFICATES, SCENARIO, TIMEOUT, Record, main


def security():
    if SCENARIO not in ("sasl-ssl", "mtls"):
        return {}
    context = ssl.create_default_context(cafile=f"{CERTIFICATES}/ca.pem")
    if SCENARIO == "mtls":
        context.load_cert_chain(f"{CERTIFICATES}/client.pem", f"{CERTIFICATES}/client-key.pem")
        return {"security_protocol": "SSL", "ssl_context": context}
    login = {"sasl_mechanism": "SCRAM-SHA-512", "sasl_plain_username": "alice", "sasl_plain_password": "secret"}
    return {"security_protocol": "SASL_SSL", "ssl_context": context} | login


class Client:
    def __init__(self, address):
        self.common = {"bootstrap_servers": address} | security()
        self.made = {}
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def wait(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(2 * TIMEOUT)

    async def get(self, name, make):
        if name not in self.made:
            made = make()
            await made.start()
            self.made[name] = made
        return self.made[name]

    async def producer(self, codec, idempotent):
        return await self.get(
            (codec, idempotent),
            lambda: AIOKafkaProducer(
                **self.common,
                compression_type=None if codec == "none" else codec,
                enable_idempotence=idempotent,
                acks="all",
                linger_ms=50,
                max_batch_size=1 << 20,
            ),
        )

    async def consumer(self):
        return await self.get("consumer", lambda: AIOKafkaConsumer(
            **self.common, enable_auto_commit=False, isolation_level="read_committed"
        ))

    async def admin(self):
        return await self.get("admin", lambda: AIOKafkaAdminClient(**self.common))

    def send(self, topic, partition, records, codec="none", idempotent=False):
        async def send():
            producer = await self.producer(codec, idempotent)
            sent = [
                await producer.send(
                    topic, it.value, it.key, partition=partition, timestamp_ms=it.timestamp, headers=list(it.headers)
                )
                for it in records
            ]
            await asyncio.wait_for(asyncio.gather(*sent), TIMEOUT)

        self.wait(send())

    def begin_transactions(self, topic):
        make = lambda: AIOKafkaProducer(**self.common, transactional_id=topic)
        self.transactional = self.wait(self.get("transactional", make))

    def transaction(self, topic, partition, records, commit):
        async def transaction():
            producer = self.transactional
            await producer.begin_transaction()
            for it in records:
                await producer.send_and_wait(topic, it.value, it.key, partition=partition)
            await (producer.commit_transaction() if commit else producer.abort_transaction())

        self.wait(transaction())

    def read(self, topic, partition, offset, count):
        async def read():
            consumer, at = await self.consumer(), TopicPartition(topic, partition)
            consumer.assign([at])
            consumer.seek(at, offset)
            seen, end = [], time.monotonic() + TIMEOUT
            while len(seen) < count:
                if time.monotonic() > end:
                    raise AssertionError(f"{len(seen)} of {count} records after {TIMEOUT} s")
                for it in (await consumer.getmany(at, timeout_ms=1000, max_records=count - len(seen))).get(at, []):
                    seen.append(Record(it.key, it.value, it.headers, it.timestamp, it.offset))
            return seen

        return self.wait(read())

    def ends(self, topic, partition):
        async def ends():
            consumer, at = await self.consumer(), TopicPartition(topic, partition)
            return (await consumer.beginning_offsets([at]))[at], (await consumer.end_offsets([at]))[at]

        return self.wait(ends())

    def offsets_of(self, topic, partition, times):
        async def offset_of(time_):
            consumer, at = await self.consumer(), TopicPartition(topic, partition)
            found = (await consumer.offsets_for_times({at: time_}))[at]
            return found and found.offset

        return [self.wait(offset_of(time_)) for time_ in times]

    def create(self, topic, partitions, configs):
        async def create():
            await (await self.admin()).create_topics([NewTopic(topic, partitions, 1, topic_configs=configs)])

        self.wait(create())

    def partitions(self, topic):
        async def look():
            admin = await self.admin()
            if topic not in await admin.list_topics():
                return None
            return len((await admin.describe_topics([topic]))[0]["partitions"])

        return self.wait(look())

    def config(self, topic, key):
        async def look():
            [response] = await (await self.admin()).describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
            return {it[0]: it[1] for it in response.resources[0][4]}[key]

        return self.wait(look())

    def alter(self, topic, key, value):
        async def alter():
            resource = ConfigResource(ConfigResourceType.TOPIC, topic, {key: value})
            await (await self.admin()).alter_configs([resource])

        self.wait(alter())

    def grow(self, topic, partitions):
        async def grow():
            await (await self.admin()).create_partitions({topic: NewPartitions(partitions)})

        self.wait(grow())

    def drop(self, topic):
        async def drop():
            await (await self.admin()).delete_topics([topic])

        self.wait(drop())

    def join(self, topic, _):
        async def join():
            self.member = AIOKafkaConsumer(
                topic,
                **self.common,
                group_id=topic,
                enable_auto_commit=False,
                auto_offset_reset="earliest",
                heartbeat_interval_ms=300,
            )
            await self.member.start()

        self.wait(join())

    def poll(self):
        seen = self.wait(self.member.getmany(timeout_ms=200))
        return [(it.partition, it.offset, it.value) for records in seen.values() for it in records]

    def commit(self):
        try:
            self.wait(self.member.commit())
        except (CommitFailedError, IllegalStateError):
            # After a rebalance, the new owner of the partition reads the records again.
            pass

    def leave(self):
        self.wait(self.member.stop())

    def close(self):
        async def close():
            for it in self.made.values():
                await (it.close() if isinstance(it, AIOKafkaAdminClient) else it.stop())

        self.wait(close())


if __name__ == "__main__":
    main(Client)
