/*
 * INFO fields for features that dcache does not have, such as per-node RDB and AOF files, Redis replication and forked
 * save processes. Redis monitoring tools expect these fields, so they report no activity.
 */

/** The fields by section. */
export const absentFields: Readonly<Record<string, Readonly<Record<string, string | number>>>> = {
  Clients: { clients_in_timeout_table: 0 },
  Memory: {
    mem_not_counted_for_evict: 0,
    mem_replication_backlog: 0,
    mem_total_replication_buffers: 0,
    mem_clients_slaves: 0,
    mem_aof_buffer: 0,
    active_defrag_running: 0,
    lazyfree_pending_objects: 0,
  },
  Persistence: {
    async_loading: 0,
    rdb_changes_since_last_save: 0,
    rdb_last_bgsave_time_sec: -1,
    rdb_current_bgsave_time_sec: -1,
    rdb_saves: 0,
    rdb_last_cow_size: 0,
    aof_rewrite_in_progress: 0,
    aof_rewrite_scheduled: 0,
    aof_last_rewrite_time_sec: -1,
    aof_current_rewrite_time_sec: -1,
    aof_last_bgrewrite_status: 'ok',
    aof_last_cow_size: 0,
    module_fork_in_progress: 0,
    module_fork_last_cow_size: 0,
  },
  Stats: {
    total_net_repl_input_bytes: 0,
    total_net_repl_output_bytes: 0,
    sync_partial_ok: 0,
    sync_partial_err: 0,
    expired_time_cap_reached_count: 0,
    expired_stale_perc: '0.00',
    unexpected_error_replies: 0,
    evicted_clients: 0,
    latest_fork_usec: 0,
    total_forks: 0,
    migrate_cached_sockets: 0,
    slave_expires_tracked_keys: 0,
    active_defrag_hits: 0,
    active_defrag_misses: 0,
    active_defrag_key_hits: 0,
    active_defrag_key_misses: 0,
    dump_payload_sanitizations: 0,
  },
  Replication: {
    master_failover_state: 'no-failover',
    second_repl_offset: -1,
    repl_backlog_active: 0,
    repl_backlog_size: 0,
    repl_backlog_first_byte_offset: 0,
    repl_backlog_histlen: 0,
  },
  CPU: { used_cpu_sys_children: 0, used_cpu_user_children: 0 },
};
