import 'dart:async';
import 'dart:convert';

import 'store.dart';

/// The cursor of screens that have closed while their listeners were running.
///
/// Until it ends, nothing else writes its key, so the store passes no message
/// that a listener can still fail at.
final class Handover {
  Handover(this._store, this._key, this.entry) {
    _running.add(this);
  }

  // Those of all clients, because the next screen can belong to another one.
  static final _running = <Handover>[];

  final JsonStore _store;
  final String _key;
  final _ended = Completer<void>();

  /// What the store gets if the listeners succeed, and later what it has got.
  Object? entry;

  /// Whether a listener has not come as far as [entry] had promised.
  bool hasFailed = false;

  Future<void> get ended => _ended.future;

  bool get isRunning => !_ended.isCompleted;

  static Handover? find(JsonStore store, String key) => _running
      .where((other) => other._key == key && other._store.isSame(store))
      .firstOrNull;

  /// Stores the entry that the listeners have [reached].
  Future<void> end(Object? reached) async {
    hasFailed = jsonEncode(reached) != jsonEncode(entry);
    entry = reached;
    await _store.writeLate(_key, reached);
    _running.remove(this);
    _ended.complete();
  }
}
