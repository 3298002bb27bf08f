"""A client for LogLog in one file: exact appends, and reads. docs/internals/format.md#client-protocol has the rules."""

import os
import random
import secrets
import struct
import threading
import time
import zlib
from collections import namedtuple
from concurrent.futures import Future
from pathlib import Path
from queue import SimpleQueue

import grpc

from loglog.v1 import loglog_pb2 as pb
from loglog.v1.loglog_pb2_grpc import LogLogServiceStub

CHANNEL_OPTIONS = [
    ("grpc.max_receive_message_length", 18 * 2**20),
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.min_reconnect_backoff_ms", 5_000),  # for one attempt to connect
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
]
FORMAT_VERSION = 2
HEADER_BYTES = 160
BODY_BYTES_MAX = 16_777_219
UNANSWERED_MAX = 16

Entry = namedtuple("Entry", "offset time_ms data")


class LogLogError(Exception):
    """`detail` is what the node said: an ErrorDetail, or None if the failure comes from gRPC."""

    def __init__(self, message, detail=None):
        super().__init__(message)
        self.detail = detail


def open_channel(address):
    """Uses mutual TLS if LOGLOG_TLS_CA, LOGLOG_TLS_KEY and LOGLOG_TLS_CERT name files."""
    if not os.environ.get("LOGLOG_TLS_CA"):
        return grpc.insecure_channel(address, CHANNEL_OPTIONS)
    ca, key, cert = (Path(os.environ[f"LOGLOG_TLS_{name}"]).read_bytes() for name in ("CA", "KEY", "CERT"))
    return grpc.secure_channel(address, grpc.ssl_channel_credentials(ca, key, cert), CHANNEL_OPTIONS)


class Cluster:
    """Calls the node that can answer: the leader for appends, any node for reads."""

    def __init__(self, addresses):
        self._addresses = addresses
        self._address = addresses[0]
        self._channels = {}

    @property
    def node(self):
        if self._address not in self._channels:
            self._channels[self._address] = open_channel(self._address)
        return LogLogServiceStub(self._channels[self._address])

    def recover(self, error):
        """Chooses a node for the next attempt. Raises if that would fail, too."""
        detail = detail_of(error)
        if error.code() == grpc.StatusCode.UNIMPLEMENTED or (detail and detail.retry == pb.RETRY_NO):
            raise LogLogError(error.details(), detail) from error
        others = [each for each in self._addresses if each != self._address]
        leader = detail and detail.leader.address
        self._address = leader or random.choice(others or self._addresses)
        time.sleep(0.1)

    def append(self, *entries, key, timeout=30):
        """Appends the entries once, however often it is called with the same key."""
        return self._call("Append", pb.AppendRequest(entries=entries, key=key), timeout)

    def read(self, offset=0, follow=False, timeout=30):
        """Yields the entries from `offset` to the present end of the log, or also all later ones."""
        end = self._call("End", pb.EndRequest(linearizable=True), timeout).end
        while follow or offset < end:
            page = self._call("Read", pb.ReadRequest(offset=offset, wait_ms=5_000), timeout)
            for entry in entries_of(page.batches, offset):
                if entry.offset >= page.records_end or not is_record(entry.data):
                    yield entry
            offset = page.next

    def _call(self, method, request, timeout):
        deadline = time.monotonic() + timeout
        while True:
            try:
                return getattr(self.node, method)(request, timeout=10)
            except grpc.RpcError as error:
                self.recover(error)
                if time.monotonic() > deadline:
                    raise LogLogError(error.details(), detail_of(error)) from error


def detail_of(error):
    for name, value in error.trailing_metadata() or ():
        if name == "grpc-status-details-bin":
            return pb.ErrorDetail.FromString(pb.RpcStatus.FromString(value).details[0].value)
    return None


def is_record(data):
    """Whether the data has the header of a state machine. Releases before 0.13.0 wrote such records between entries."""
    if data[:4] not in (b"LLm1", b"LLa1") or len(data) < 5:
        return False
    name = data[5 : 5 + data[4]]
    is_text = name.decode(errors="ignore").encode() == name
    return 0 < data[4] <= 200 and len(data) >= 5 + data[4] + 13 and is_text


def entries_of(batches, start):
    """The entries of a page, from the offset `start` on."""
    at = 0
    while at < len(batches):
        version, kind, flags = struct.unpack_from("<HBB", batches, at + 4)
        offset, _, time_ms, size = struct.unpack_from("<QQQI", batches, at + 8)
        if version != FORMAT_VERSION or flags != 0:
            raise LogLogError(f"the batch at offset {offset} is of a later version; upgrade this client")
        (checksum,) = struct.unpack_from("<I", batches, at + 64)
        body = batches[at + HEADER_BYTES : at + HEADER_BYTES + size]
        if zlib.crc32(body) != checksum:
            raise LogLogError(f"the batch at offset {offset} does not match its checksum")
        position = 0
        while kind == 1 and position < size:
            (length,) = struct.unpack_from("<I", body, position)
            data = body[position + 4 : position + 4 + length]
            entry = Entry(offset + HEADER_BYTES + position, time_ms, data)
            if entry.offset >= start:
                yield entry
            position += 4 + length
        at += HEADER_BYTES + size


class Writer:
    """Appends batches, each exactly once and in order. A thread keeps a stream to the leader open."""

    def __init__(self, addresses, producer=""):
        self.last = Future()  # where this producer's newest batch is, also from earlier processes; or None
        self._cluster = Cluster(addresses)
        self._hello = pb.WriteHello(
            versions=pb.VersionRange(min=1, max=1),
            producer=producer,
            session=1 + secrets.randbelow(2**53 - 1),
        )
        self._sequence = 0
        self._unanswered = {}  # sequence: (request, future), in order
        self._free = threading.Semaphore(UNANSWERED_MAX)
        self._requests = None  # what the open stream sends
        self._error = None  # why the writer has ended
        self._lock = threading.Lock()
        threading.Thread(target=self._run, daemon=True).start()

    def append(self, *entries, expect=None):
        """Returns a Future of the Acknowledgement. Waits while 16 batches have no answer."""
        body = b"".join(struct.pack("<I", len(entry)) + entry for entry in entries)
        if len(body) > BODY_BYTES_MAX:
            raise ValueError(f"a batch has at most {BODY_BYTES_MAX} bytes, got {len(body)}")
        self._free.acquire()
        with self._lock:
            if self._error:
                self._free.release()
                raise self._error
            self._sequence += 1
            batch = pb.WriteBatch(sequence=self._sequence, expect=expect, body=body)
            request, future = pb.WriteRequest(batch=batch), Future()
            self._unanswered[self._sequence] = request, future
            if self._requests:
                self._requests.put(request)
        return future

    def close(self):
        """Waits until every batch is answered. Raises what has ended the writer before, if anything."""
        for _ in range(UNANSWERED_MAX):
            self._free.acquire()
        with self._lock:
            error, self._error = self._error, self._error or LogLogError("the writer is closed")
            self._free.release(UNANSWERED_MAX)
            if self._requests:
                self._requests.put(None)
        if error:
            raise error

    def _run(self):
        while self._error is None:
            requests = SimpleQueue()
            requests.put(pb.WriteRequest(hello=self._hello))
            try:
                for response in self._cluster.node.Write(iter(requests.get, None)):
                    self._receive(response, requests)
            except grpc.RpcError as error:
                self._recover(error)
            requests.put(None)  # ends the thread of gRPC that waits for them

    def _receive(self, response, requests):
        if response.HasField("welcome"):
            with self._lock:
                self._hello.epoch = response.welcome.epoch
                for request, _ in self._unanswered.values():
                    requests.put(request)
                self._requests = requests
            if not self.last.done():
                has_last = response.welcome.HasField("last")
                self.last.set_result(response.welcome.last if has_last else None)
        elif response.HasField("acknowledged"):
            for place in response.acknowledged.items:
                self._take(place.sequence).set_result(place)
        elif response.HasField("rejected"):
            detail = response.rejected.error
            error = LogLogError(detail.message, detail)
            self._take(response.rejected.sequence).set_exception(error)

    def _take(self, sequence):
        with self._lock:
            _, future = self._unanswered.pop(sequence)
        self._free.release()
        return future

    def _recover(self, error):
        with self._lock:
            self._requests = None
        try:
            self._cluster.recover(error)
        except LogLogError as final:
            with self._lock:
                self._error = final
            for sequence in list(self._unanswered):
                self._take(sequence).set_exception(final)
            if not self.last.done():
                self.last.set_exception(final)
