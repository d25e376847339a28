import 'dart:convert';
import 'dart:math';

import 'exceptions.dart';
import 'index.dart';
import 'outgoing.dart';
import 'pages.dart';
import 'store.dart';

/// Keeps each message of a topic under its own key, for a store that tabs share.
///
/// The key is `message:TOPIC:ORDER`, and a tab changes only the keys of the
/// messages that it holds. Those of earlier releases stay in their [Pages].
final class MessageKeys implements Layout {
  MessageKeys(this._store, this._prefix, this._topic, this._params)
    : _old = Pages(_store, _prefix, _topic);

  static const _timeLength = 10;

  final JsonStore _store;
  final String _prefix;
  final String _topic;
  final Pages _old;

  /// Returns the parameters of the join, if a topic can open without a screen.
  final String Function()? _params;

  final _tab = Random.secure().nextInt(0xffffffff).toRadixString(36);
  final _stored = <String, Entry>{};
  int _time = 0;

  @override
  String get headKey => _old.headKey;

  @override
  List<Entry> get entries => [..._old.entries, ..._stored.values];

  @override
  Iterable<QueuedMessage> get messages => entries.map((entry) => entry.message);

  @override
  Iterable<QueuedMessage> get written => messages.followedBy(_old.written);

  @override
  Future<void> read(Object? head, Entry? Function(Object? json) decode) async {
    await _old.read(head, decode);
    for (final key in messageKeysOf(_store, _prefix)[_topic] ?? <String>[]) {
      final json = await _store.read(key);
      if (json is StoreException) throw json;
      final entry = json == null ? null : decode(json);
      entry == null ? await _store.put(key, null) : _stored[key] = entry;
      final time = key.split(':').last.substring(0, _timeLength);
      _time = max(_time, int.parse(time, radix: 36));
    }
  }

  @override
  Future<void> write(List<Entry> queue) async {
    final waiting = {for (final entry in queue) entry.message: entry};
    final old = [for (final message in _old.messages) ?waiting.remove(message)];
    if (old.length < _old.entries.length ||
        !{..._old.entries}.containsAll(old)) {
      await _old.write(old);
    }
    for (final MapEntry(:key, value: stored) in _stored.entries.toList()) {
      final entry = waiting.remove(stored.message);
      if (entry != stored) await _change(key, entry);
    }
    // A refused message gets further chances until a later one is stored.
    final last = queue.lastIndexWhere((e) => !waiting.containsKey(e.message));
    for (final entry in queue.skip(last + 1)) {
      entry.message.settleStored(await _add(entry));
    }
  }

  Future<StoreException?> _add(Entry entry) async {
    _time = max(_time + 1, DateTime.now().millisecondsSinceEpoch);
    final time = _time.toRadixString(36).padLeft(_timeLength, '0');
    final key = '${_prefix}message:$_topic:$time.$_tab';
    final error = await _store.put(key, _encode(entry));
    if (error == null) _stored[key] = entry;
    return error;
  }

  Future<void> _change(String key, Entry? entry) async {
    // A message that another tab has sent or canceled must not return.
    final stays = entry != null && await _store.read(key) != null;
    if (await _store.put(key, stays ? _encode(entry) : null) != null) return;
    entry == null ? _stored.remove(key) : _stored[key] = entry;
  }

  Map<String, Object?> _encode(Entry entry) {
    final params = withoutTokens(_params?.call() ?? '{}');
    return {
      ...encodeEntry(entry),
      if (params != '{}') 'params': jsonDecode(params),
    };
  }
}

/// Returns the keys of each topic's messages in their order.
Map<String, List<String>> messageKeysOf(JsonStore store, String prefix) {
  final start = '${prefix}message:';
  final pattern = RegExp(r'^(.+):[0-9a-z]{10}\.[0-9a-z]+$', dotAll: true);
  final topics = <String, List<String>>{};
  for (final key in store.keys(start)..sort()) {
    final topic = pattern.firstMatch(key.substring(start.length))?[1];
    if (topic != null) (topics[topic] ??= []).add(key);
  }
  return topics;
}
