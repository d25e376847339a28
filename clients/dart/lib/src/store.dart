import 'dart:async';
import 'dart:convert';

import 'exceptions.dart';
import 'patience.dart';
import 'platform/platform.dart';

/// A place for strings that survive the end of the app.
///
/// A client keeps its unsent messages and cursors there, and never a token.
/// Only one open client may use a store at a time, except for the tabs that
/// share `localStorage`. A client waits for the last writes of closed clients
/// whose store is equal (`==`) to its own.
abstract interface class Store {
  /// Creates a store with one file for each key in [directory].
  ///
  /// The directory is created with the first write. Throws an
  /// [UnsupportedError] on the web.
  factory Store.file(String directory) => fileStore(directory);

  /// Creates a store in `sessionStorage`, which survives a reload of the tab.
  ///
  /// With [local], it uses `localStorage`, which also survives the tab, and
  /// which tabs can share. Throws an [UnsupportedError] outside the web.
  factory Store.browser({bool local = false}) => browserStore(local: local);

  /// Returns the value of [key], or `null` if there is none.
  ///
  /// If this throws for the messages of a channel, or takes 10 seconds, the
  /// channel continues without the store, and leaves them there.
  Future<String?> read(String key);

  /// Replaces the value of [key] atomically. A `null` removes the key.
  ///
  /// The client never starts a write before the last one of the key has ended.
  Future<void> write(String key, String? value);
}

/// A store that other tabs use at the same time.
abstract interface class SharedStore implements Store {
  Iterable<String> get keys;
}

typedef _Write = ({
  Future<void> Function() run,
  void Function(StoreException error)? onAbandon,
});

/// JSON values in a [Store], whose errors go to the app.
final class JsonStore {
  JsonStore(this._store, this._report);

  // The closed clients that may still write, in the order of their closing.
  static final _closing = <JsonStore>[];

  final Store? _store;
  final void Function(Object error, StackTrace stackTrace) _report;
  final _pending = <String, _Write>{};
  final _begun = <String, _Write>{};
  final _writing = <String, Future<void>>{};
  final _closed = Completer<void>();
  final _alarms = <Timer>{};
  bool _isSealed = false;

  /// Whether the app has given a store, and the client still uses it.
  bool get isOpen => _store != null && !_isSealed;

  bool get isShared => _store is SharedStore;

  bool isSame(JsonStore other) => _store != null && _store == other._store;

  /// Returns the keys of a [SharedStore] that begin with [start].
  ///
  /// Throws a [StoreException] after an error of the store.
  List<String> keys(String start) {
    try {
      return [
        if (_store case SharedStore(:final keys))
          for (final key in keys)
            if (key.startsWith('skein:$start')) key.substring('skein:'.length),
      ];
    } on Object catch (error, stackTrace) {
      _report(error, stackTrace);
      throw StoreException(error);
    }
  }

  /// Returns `null` if the value is missing or damaged, and a [StoreException]
  /// after an error of the store, which may still have a value.
  ///
  /// [onTurn] is called when all earlier clients have closed, before the read.
  Future<Object?> read(String key, {void Function()? onTurn}) async {
    await _awaitEarlierClients(key);
    onTurn?.call();
    await _writing[key];
    String? text;
    try {
      if (isOpen) text = await _store?.read('skein:$key');
      return jsonDecode(text ?? 'null');
    } on Object catch (error, stackTrace) {
      _report(error, stackTrace);
      return text == null ? StoreException(error) : null;
    }
  }

  /// Throws a [StoreException] if [reads] take too long.
  Future<T> inTime<T>(Future<T> reads) => reads.timeout(
    patience,
    onTimeout: () => throw StoreException(_reportSilence()),
  );

  /// Writes [value] soon, unless a later one replaces it.
  void write(String key, Object? value) {
    if (isOpen) unawaited(schedule(key, () => put(key, value)));
  }

  /// Writes [value], also after [close], and completes when that has ended.
  Future<void> writeLate(String key, Object? value) async {
    if (isOpen) return schedule(key, () => put(key, value));
    await _writing[key];
    await put(key, value);
  }

  /// Writes at once, and returns the error. Call it only from [schedule].
  Future<StoreException?> put(String key, Object? value) async {
    final alarm = _isSealed ? null : Timer(patience, _reportSilence);
    if (alarm != null) _alarms.add(alarm);
    try {
      await _store?.write(
        'skein:$key',
        value == null ? null : jsonEncode(value),
      );
      return null;
    } on Object catch (error, stackTrace) {
      _report(error, stackTrace);
      return StoreException(error);
    } finally {
      _alarms.remove(alarm?..cancel());
    }
  }

  /// Calls [run] when [key] is free, instead of a call that still waits.
  ///
  /// [onAbandon] follows if the client closes and cannot wait for the end.
  Future<void> schedule(
    String key,
    Future<void> Function() run, {
    void Function(StoreException error)? onAbandon,
  }) {
    if (_closed.isCompleted) return Future.value();
    _pending[key] = (run: run, onAbandon: onAbandon);
    return _writing[key] ??= Future.microtask(() => _drain(key));
  }

  /// Finishes the writes that begin until [after], and ignores later ones.
  ///
  /// Other clients of the store wait from the moment of this call.
  Future<void> close({required Future<void> after}) async {
    _closing.add(this);
    await after;
    _isSealed = true;
    for (final alarm in _alarms) {
      alarm.cancel(); // The wait below has its own limit.
    }
    final writes = Future.wait([..._writing.values]);
    writes.whenComplete(() => _closing.remove(this)).ignore();
    try {
      await writes.timeout(patience);
    } on TimeoutException {
      final error = _reportSilence();
      for (final write in [..._begun.values, ..._pending.values]) {
        write.onAbandon?.call(StoreException(error));
      }
      _pending.clear(); // They would replace the entries of the next client.
    }
    _closed.complete();
  }

  TimeoutException _reportSilence() {
    final error = TimeoutException('The store has not responded', patience);
    _report(error, StackTrace.empty);
    return error;
  }

  Future<void> _awaitEarlierClients(String key) async {
    for (final other in [..._closing.takeWhile((other) => other != this)]) {
      if (!isSame(other)) continue;
      await other._closed.future;
      await other._writing[key]; // A write that hangs outlives its client.
    }
  }

  Future<void> _drain(String key) async {
    await _awaitEarlierClients(key);
    while (_pending.containsKey(key)) {
      final write = _begun[key] = _pending.remove(key)!;
      await write.run();
    }
    _begun.remove(key);
    _writing.remove(key)?.ignore();
  }
}
