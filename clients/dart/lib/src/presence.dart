import 'frame.dart';

/// The users of a topic by their keys, each with one entry for each connection.
///
/// An entry has the metadata of the connection, and its id in `phx_ref`.
typedef PresenceList = Map<String, List<Map<String, Object?>>>;

/// Follows the presence list of a channel.
final class Presence {
  // A topic without a presence list never gets a state.
  static const _maxEarly = 256;

  /// The latest list. A change replaces it, so the app can keep an old one.
  PresenceList list = const {};

  // The diffs that have arrived before the state of the current join.
  List<Object?>? _early = [];

  /// Keeps the list until the new join has brought its state.
  void joined() => _early = [];

  void applyState(Object? state) {
    list = _listOf(state);
    final early = _early ?? const [];
    _early = null;
    early.forEach(applyDiff);
  }

  /// Empties the list, and drops the diffs that wait for a state.
  void clear() {
    _early?.clear();
    list = const {};
  }

  /// Returns whether the diff was applied, instead of waiting for the state.
  bool applyDiff(Object? diff) {
    if (_early case final early?) {
      if (early.length == _maxEarly) early.removeAt(0);
      early.add(diff);
      return false;
    }
    final next = {...list};
    for (final MapEntry(:key, :value) in _listOf(
      diff.member<Object>('joins'),
    ).entries) {
      next[key] = List.unmodifiable([..._without(next[key], value), ...value]);
    }
    for (final MapEntry(:key, :value) in _listOf(
      diff.member<Object>('leaves'),
    ).entries) {
      next[key] = List.unmodifiable(_without(next[key], value));
    }
    list = Map.unmodifiable(next..removeWhere((_, entries) => entries.isEmpty));
    return true;
  }

  static Iterable<Map<String, Object?>> _without(
    List<Map<String, Object?>>? entries,
    List<Map<String, Object?>> others,
  ) {
    final refs = {for (final entry in others) entry['phx_ref']};
    return entries?.where((entry) => !refs.contains(entry['phx_ref'])) ??
        const [];
  }

  static PresenceList _listOf(Object? json) => Map.unmodifiable({
    if (json is Map<String, Object?>)
      for (final MapEntry(:key, :value) in json.entries)
        key: List<Map<String, Object?>>.unmodifiable(
          // A backend can publish any payload under the names of these events.
          (value.member<List<Object?>>('metas') ?? const [])
              .whereType<Map<String, Object?>>(),
        ),
  });
}
