// The objects of the HTTP interface. Times are milliseconds since 1970.

type Point = [number, number];
interface List<Row> { rows: Row[]; total: number; after: number; next: number | null }
interface Loaded<T> { data?: T; error?: Error; loadedAt?: number; reload(): void }
interface About { cluster_id: string | null; description: string; writable: boolean; command_options: string[]; fault_options: string[] | null; schema_registry: string | null; now: number }

interface Outage { since: number; next_try_at: number; attempts: Record<string, string> }
interface Broker {
  id: number; address: string | null; rack: string | null; controller: boolean; away_since: number | null;
  leads: number; replicas: number; in_sync: number; faults: string[];
}
interface Cluster {
  updated_at: number | null; outage: Outage | null; brokers: Broker[]; topics: Topic[]; more_topics: number; changes: [number, string][];
  health: { level: string; alert: string; effect: string; reasons: string[] } | null;
}
interface Diagnosis {
  running: boolean; checked_at: number | null; error: string | null; skipped: { check: string; reason: string }[];
  findings: { severity: 'fault' | 'advice'; code: string; summary: string; effect: string; remedy: string }[];
}
interface LogDir { path: string; error: string | null; size: number; replicas: number; total_bytes: number | null; usable_bytes: number | null }
interface Usage { log_dirs: Record<number, LogDir[]>; rates: [number, Record<number, number>][] | null }

interface Topic {
  name: string; internal: boolean; partitions: number; replicas: number; leaderless: number; under_replicated: number;
  /** Leader and severity of the first partitions. */
  map: [number | null, number][];
  records?: number; size?: number; rate?: number; rates?: number[]; largest_lag?: number; settings?: Record<string, string>;
}
interface TopicList extends List<Topic> { partitions: number; hidden: number; problems: number }
interface Partition { topic: string; partition: number; leader: number | null; replicas: number[]; isr: number[]; start?: number; end?: number; size?: number }
interface Setting { name: string; value: string | null; source: string; sensitive: boolean; documentation: string | null }

interface Header { key: string; value: string | null; value_encoding?: string }
type Part = 'key' | 'payload';
/** A key or a value with a schema id: its JSON, or why there is none. `retry` blames the registry. */
interface Decoded { id?: number; format?: string; message?: string | null; json?: string; error?: string; retry?: true }
interface Draft {
  key: string | null; key_encoding?: string; key_schema?: Decoded; payload: string | null; payload_encoding?: string; payload_schema?: Decoded;
  headers: Header[]; partition?: number;
}
interface KafkaRecord extends Draft { topic: string; partition: number; offset: number; ts: number; payload_len: number | null; cut?: true; cols?: (string | null)[] }
interface Subject { subject: string; version: number; id: number; format: string }
interface SubjectList { rows: Subject[]; omitted: number }
interface Schema { id: number; format: string; text: string; references: { name: string; subject: string; version: number }[]; version?: number; versions?: number[] }
interface Progress {
  read: number; total: number; remaining: number; found: number; reached: number | null; elapsed_ms: number; unavailable: number; first_unavailable: number[]; next: string | null;
  reason?: string; start?: string | null; sampled?: boolean; silent?: number; first_silent?: number[]; undecoded: number; registry_error: string | null;
}
interface Histogram { from: number; step_ms: number; counts: number[] }

interface Group {
  name: string; type: string; state: string; members: number; behind_ms: number | null; lags: number[]; growing_since: number | null; old_since: number | null;
  lag: number | null; unknown: number; beyond_end: number; deleted_unread: number; topic_unassigned: boolean; stuck_since: number | null;
}
interface GroupPartition {
  topic: string; partition: number; committed: number | null; end?: number; members: number; client_id?: string; host?: string;
  lag: number | null; beyond_end: boolean; deleted_unread: number; topic_unassigned: boolean; stuck_since: number | null; old: boolean;
}
interface GroupList extends List<Group> { omitted: number; omitted_matches: string[]; streams_groups: number; incomplete: string | null }
interface GroupDetail extends Group {
  topics: string[]; history: Point[]; member_list: { id: string; client_id: string; host: string; partitions: number }[];
  partitions: List<GroupPartition>;
}

interface FaultCommand {
  command: string; broker?: number | null; a?: number; b?: number; one_way?: boolean; ms?: number; bytes_per_second?: number;
  api?: string; action?: string; client_id?: string | null; times?: number | null; for_ms?: number | null;
  topic?: string | null; fraction?: number | null; include_inter_broker?: boolean; scenario?: string; seed?: number | null; hold_ms?: number | null;
}
interface Fault extends FaultCommand { fault: number; began_at: number; ended_at: number | null }
interface Effect { role: 'leader' | 'follower' | 'none'; longest_wait_ms: number; failed: number; moved_at: number | null }
interface EmbeddedBroker { broker: number; address: string; state: string; controller: boolean; leader_count: number; failed_disk: boolean; black_hole: boolean; faults: string[] }
type Change = { at: number; partition: number } & ({ kind: 'leaders'; old: number | null; new: number | null } | { kind: 'isr'; old: number[]; new: number[] });
interface FaultState {
  brokers: EmbeddedBroker[]; faults: Fault[]; effects: Record<number, Effect[]>; bands: { at: number; leader: number | null }[][];
  changes: Change[]; probing: boolean; pinned: boolean; probe_error: string | null; error?: string;
}
interface Finding { kind: string; fails: boolean; summary: string; cause: string | null; advice: string | null }
interface ClusterReport { verdict: string; scenarios: { scenario: string }[]; findings: Finding[]; gaps: string[] }
interface Waits { at: number; brokers: Record<number, { longest_ms: number; acknowledged: number; failed: number }> }
interface KafkaClient { client_id: string; library: string; rate: number | null; silence_ms: number | null; total_silence_ms: number | null }
interface Play {
  duration_ms: number; fault_at: number | null; moved_at: number | null; old_waits: Point[]; new_waits: Point[];
  events: string[]; verdict: string | null; rows: string[][];
}

/** The latest live event of each name. `waits` has those of the last minute. */
interface LiveEvents {
  cluster: Cluster; usage: Usage; doctor: Diagnosis; groups: GroupList; fault: FaultState; waits: Waits[]; clients: { rows: KafkaClient[] };
  incident: { running: boolean; error: string | null; progress: Play | null };
}
