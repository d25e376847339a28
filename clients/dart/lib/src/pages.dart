import 'dart:convert';

import 'exceptions.dart';
import 'outgoing.dart';
import 'store.dart';
import 'users.dart';

/// A message, and the user under whom the store has it.
typedef Entry = ({QueuedMessage message, Author author});

Map<String, Object?> encodeEntry(Entry entry) => {
  ...encodeAuthor(entry.author),
  'key': entry.message.key,
  'event': entry.message.event,
  'json': entry.message.json,
};

/// The way in which the queue of a topic lies in a store.
abstract interface class Layout {
  /// The key whose value [read] needs, and whose writes never overlap.
  String get headKey;

  List<Entry> get entries;

  Iterable<QueuedMessage> get messages;

  /// The [messages], and those whose removal has not succeeded yet.
  Iterable<QueuedMessage> get written;

  /// Reads the messages, or throws a [StoreException].
  Future<void> read(Object? head, Entry? Function(Object? json) decode);

  /// Lets the store follow the [queue], and settles `stored` of new messages.
  Future<void> write(List<Entry> queue);
}

/// Spreads the queue of a topic over keys, so that a change writes only a part.
///
/// The head is a list of the newest messages. Older ones move to numbered
/// pages, and the head then begins with `{"pages": [FIRST, END]}`. A page counts
/// only once the head names it, so the app can end after any write.
final class Pages implements Layout {
  Pages(this._store, this._prefix, this._topic);

  static const _pageSize = 4096;
  static const _maxPages = 1 << 20; // A wider range is damaged.

  final JsonStore _store;
  final String _prefix;
  final String _topic;

  // These mirror the store.
  final _pages = <int, List<Entry>>{};
  List<Entry> _head = [];
  List<Entry> _writtenHead = []; // Unlike _head, it changes only after a write.
  String? _headText;
  int _end = 0;

  @override
  String get headKey => '${_prefix}unsent:$_topic';

  @override
  List<Entry> get entries => [
    for (final page in _pages.values) ...page,
    ..._head,
  ];

  @override
  Iterable<QueuedMessage> get messages => entries.map((entry) => entry.message);

  @override
  Iterable<QueuedMessage> get written =>
      messages.followedBy(_writtenHead.map((entry) => entry.message));

  @override
  Future<void> read(Object? head, Entry? Function(Object? json) decode) async {
    List<Entry> entriesOf(Object? json) => switch (json) {
      StoreException() => throw json,
      List<Object?>() => [...json.map(decode).nonNulls],
      _ => [],
    };
    if (head case [
      {'pages': [final int first, final int end]},
      ...final rest,
    ] when end - first <= _maxPages) {
      for (_end = first; _end < end; _end++) {
        _pages[_end] = entriesOf(await _store.inTime(_store.read(_key(_end))));
      }
      _head = entriesOf(rest);
    } else {
      _head = entriesOf(head);
    }
    _writtenHead = _head;
  }

  @override
  Future<void> write(List<Entry> queue) async {
    final current = {for (final entry in queue) entry.message: entry};
    List<Entry> updated(List<Entry> page) => [
      for (final entry in page) ?current[entry.message],
    ];
    for (final MapEntry(key: number, value: page) in _pages.entries.toList()) {
      final isSame = page.every((entry) => current[entry.message] == entry);
      if (page.isEmpty || !isSame) await _replace(number, updated(page));
    }
    _head = updated(_head);

    // A refused message gets further chances until a later one is stored.
    final last = messages.where(current.containsKey).lastOrNull;
    final added = queue.sublist(
      queue.lastIndexWhere((entry) => entry.message == last) + 1,
    );
    final error = await _append(added);
    if (error == null || added.isEmpty) return;
    for (final entry in added.where((entry) => entry.message.awaitsStore)) {
      entry.message.settleStored(
        added.length == 1 ? error : await _append([entry]),
      );
    }
    await _append([]); // The removals from the head are still due.
  }

  Future<void> _replace(int number, List<Entry> page) async {
    if (await _store.put(_key(number), _encode(page)) != null) return;
    _pages[number] = page;
    if (page.isEmpty) _pages.remove(number);
  }

  Future<StoreException?> _append(List<Entry> added) async {
    final entries = [..._head, ...added];
    var error = await _commit(_split(entries));
    // Version 0.4.0 wrote only heads. A store may lack the room to split one.
    if (error != null && _split(_head).length > 1) {
      error = await _commit([entries]);
    }
    if (error != null) return error;
    for (final entry in added) {
      entry.message.settleStored(null);
    }
    return null;
  }

  /// Writes new pages and then the head, which is the last part, or nothing.
  Future<StoreException?> _commit(List<List<Entry>> parts) async {
    final head = parts.removeLast();
    final written = <int, List<Entry>>{};
    StoreException? error;
    for (final (index, page) in parts.indexed) {
      error = await _store.put(_key(_end + index), _encode(page));
      if (error != null) break;
      written[_end + index] = page;
    }
    error ??= await _writeHead(head, _end + written.length);
    if (error == null) {
      _pages.addAll(written);
      return null;
    }
    for (final number in written.keys) {
      await _store.put(_key(number), null);
    }
    return error;
  }

  Future<StoreException?> _writeHead(List<Entry> head, int end) async {
    final first = _pages.keys.firstOrNull ?? _end;
    final json = _encode(head, range: first < end ? [first, end] : null);
    final text = jsonEncode(json);
    final error = text == _headText ? null : await _store.put(headKey, json);
    if (error != null) return error;
    _head = _writtenHead = head;
    _headText = text;
    _end = first < end ? end : 0;
    return null;
  }

  String _key(int number) => '${_prefix}page:$number:$_topic';

  /// Gives a large message its own page, so that no other change rewrites it.
  static List<List<Entry>> _split(List<Entry> entries) {
    final parts = [<Entry>[]];
    var used = 0;
    for (final entry in entries) {
      final size = jsonEncode(_encode([entry])).length;
      if (used > 0 && used + size > _pageSize) {
        parts.add([]);
        used = 0;
      }
      parts.last.add(entry);
      used += size;
    }
    return [...parts, if (used > _pageSize) []];
  }

  static List<Object?>? _encode(List<Entry> entries, {List<int>? range}) {
    final list = [
      if (range != null) {'pages': range},
      ...entries.map(encodeEntry),
    ];
    return list.isEmpty ? null : list;
  }
}
