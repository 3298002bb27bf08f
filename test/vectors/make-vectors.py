"""Makes batches.json and the segment header of directory.json from docs/internals/format.md alone.

It shares no code with LogLog, so that a mistake in one of them shows. Run it after a change of the format:
python3 test/vectors/make-vectors.py
"""

import hashlib
import json
import pathlib
import struct
import zlib

here = pathlib.Path(__file__).parent
kinds = {"data": 1, "noop": 2, "open": 3, "fence": 4, "membership": 5, "trim": 6, "cursor": 7, "archive": 8, "logs": 9, "space": 10, "roll": 11, "role": 12}
header_size = 160
largest_integer = 2**53 - 1


def sha256(data):
    return hashlib.sha256(data).digest()


def batch(previous_chain, entries, kind, offset, term, time, producer=bytes(8), epoch=0, sequence=0, key=None):
    body = b"".join(struct.pack("<I", len(entry)) + entry for entry in entries)
    checksum, digest = zlib.crc32(body), sha256(body)
    key_hash = bytes(16) if key is None else sha256(key)[:16]
    header = b"LLog" + struct.pack("<HBB", 2, kinds[kind], 0)
    header += struct.pack("<QQQII", offset, term, time, len(body), len(entries))
    header += producer + struct.pack("<QQII", epoch, sequence, checksum, 0) + key_hash + digest
    chain = sha256(previous_chain + header)
    header += chain + struct.pack("<I", 0)
    header += struct.pack("<I", zlib.crc32(header))
    assert len(header) == header_size
    return {
        "header": {
            "kind": kind,
            "offset": offset,
            "term": term,
            "timeMs": time,
            "bodyBytes": len(body),
            "entryCount": len(entries),
            "producer": producer.hex(),
            "epoch": epoch,
            "sequence": sequence,
            "bodyChecksum": checksum,
            "key": key_hash.hex(),
            "digest": digest.hex(),
            "chain": chain.hex(),
        },
        "entries": [entry.hex() for entry in entries],
        "bytes": (header + body).hex(),
    }


def log(genesis):
    members = [{"id": "n1", "incarnation": 1, "address": "a:7601"}, {"id": "n2", "incarnation": 2**47, "address": ""}]
    table = {"members": members, "voters": ["n1"], "previousVoters": ["n1", "n2", "n3"]}
    membership = json.dumps(table, separators=(",", ":")).encode()
    start = 1767225600000
    writer = {"producer": bytes.fromhex("00ff80017f2a99c3"), "epoch": header_size}
    opened = {"producer": writer["producer"], "sequence": 0x12345678_9ABC}
    rows = [
        ([], "noop", 1, start, {}),
        ([], "open", 1, start + 7, opened),
        ([b"hello"], "data", 1, start + 7, {**writer, "sequence": 1}),
        ([b"", "größer".encode(), bytes(range(256))], "data", 1, start + 9, {**writer, "sequence": 2}),
        ([b"token-1"], "fence", 1, start + 12, {**writer, "sequence": 3}),
        ([], "noop", 3, start + 5000, {}),
        ([b""], "fence", 3, start + 5001, {**writer, "sequence": 4}),
        ([b"from a call without a producer"], "data", 3, start + 5001, {}),
        ([b"paid once"], "data", 3, start + 5001, {"key": b"invoice-17"}),
        ([membership], "membership", 3, start + 5002, {}),
        ([b"1048576", sha256(b"a base").hex().encode()], "trim", 3, start + 5003, {}),
        (["größer".encode(), b"1048600"], "cursor", 3, start + 5004, {}),
        ([b"billing"], "cursor", 3, start + 5004, {}),
        ([b'{"url":"s3://bucket/logs","lineage":7,"start":0,"evict":null}'], "archive", 3, start + 5005, {}),
        ([b"[]"], "logs", 3, start + 5006, {}),
        ([b'{"reclaims":true,"from":0,"to":1048576}'], "space", 3, start + 5007, {}),
        ([], "roll", 3, start + 5008, {}),
        ([b'{"holds":"entries","recordsEnd":1048576,"obsolete":{"from":0,"to":4096}}'], "role", 3, start + 5009, {}),
        ([b"mailer", b"1048600", b"1049000", b"9007199254740991", b"10000"], "cursor", 3, start + 5010, {}),
    ]
    chain, offset = genesis, 0
    for entries, kind, term, time, rest in rows:
        made = batch(chain, entries, kind, offset, term, time, **rest)
        yield made
        chain = bytes.fromhex(made["header"]["chain"])
        offset += len(made["bytes"]) // 2


def batches():
    cluster = "5e" * 32
    genesis = sha256(b"loglog chain 2 " + cluster.encode())
    before = bytes(range(32))
    largest = batch(
        before,
        [b"\xff" * 3],
        "data",
        largest_integer - header_size - 7,
        largest_integer,
        largest_integer,
        b"\xff" * 8,
        largest_integer,
        largest_integer,
        b"\xff",
    )
    return {
        "about": "A cluster's log from its first byte, and one batch with the largest numbers. Made by make-vectors.py.",
        "clusterId": cluster,
        "genesisChain": genesis.hex(),
        "log": list(log(genesis)),
        "largest": {"previousChain": before.hex(), **largest},
    }


def slot(magic, version, value):
    text = json.dumps(value, separators=(",", ":")).encode()
    front = magic + struct.pack("<HHQI", version, 0, 1, len(text)) + text
    checksum = struct.pack("<I", zlib.crc32(front.ljust(4092, b"\0")))
    return {"front": front.hex(), "checksum": checksum.hex(), "bytes": 4096}


def with_identity(directory):
    """The id of a cluster and its first lineage follow from the disks of its founders."""
    cluster = directory["cluster"]
    founders = {node: f"{index:02x}" * 16 for index, node in enumerate(cluster["members"], 1)}
    described = ["loglog cluster 2", cluster["name"], cluster["segmentBytesMax"], list(founders.items())]
    digest = sha256(json.dumps(described, separators=(",", ":")).encode())
    cluster |= {"founders": founders, "clusterId": digest.hex()}
    cluster["lineage"] = int.from_bytes(digest[:6], "big")
    identity = directory["identity"]
    fields = {
        "clusterId": cluster["clusterId"],
        "lineage": cluster["lineage"],
        "clusterName": cluster["name"],
        "nodeId": identity["nodeId"],
        "members": cluster["members"],
        "founders": founders,
        "segmentBytesMax": cluster["segmentBytesMax"],
        "incarnation": identity["incarnation"],
    }
    identity["slot"] = slot(b"LLid", 2, fields)
    return directory


def with_segment_header(directory):
    header = directory["segment"]["header"]
    header["chain"] = bytes(range(32)).hex()
    front = b"LLsg" + struct.pack("<HH", 2, 0)
    front += struct.pack("<QQQ", header["baseOffset"], header["term"], header["segmentBytesMax"])
    front += bytes.fromhex(header["clusterId"]) + bytes.fromhex(header["chain"])
    checksum = struct.pack("<I", zlib.crc32(front.ljust(4092, b"\0")))
    directory["segment"]["file"] = {"front": front.hex(), "checksum": checksum.hex(), "bytes": 4096}
    return directory


def with_appending(directory):
    cluster, offset = directory["cluster"]["clusterId"], 2**40 + 9000
    front = b"LLde" + struct.pack("<HHQ", 1, 0, offset) + bytes.fromhex(cluster)
    directory["appending"] = {
        "slot": slot(b"LLtr", 2, {"pending": None, "appending": True}),
        "durableEnd": offset,
        "copy": (front + struct.pack("<I", zlib.crc32(front))).hex(),
    }
    return directory


def write(name, value):
    path = here / f"{name}.json"
    path.write_text(json.dumps(value, indent=2) + "\n")


write("batches", batches())
directory = json.loads((here / "directory.json").read_text())
write("directory", with_appending(with_segment_header(with_identity(directory))))
